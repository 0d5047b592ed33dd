// Runs one workload with etcd's Go client. It accepts the commands of workloads/generator.ts as lines of JSON, and
// exits with 1 if an operation or a check fails.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"go.etcd.io/etcd/clientv3"
)

// The fields of all commands.
type argument struct {
	Scenario  string
	Clients   int
	Callers   int
	Endpoints []string
	Seconds   float64
	Prefix    string
}

type runResult struct {
	LatenciesMs []float64 `json:"latenciesMs"`
	Seconds     float64   `json:"seconds"`
	CPUMicros   int64     `json:"cpuMicros"`
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var current scenario
	for {
		var command struct {
			Name     string
			Argument argument
		}
		err := input.Decode(&command)
		if err == io.EOF {
			return
		}
		must(err)
		var response interface{}
		switch command.Name {
		case "open":
			current = open(command.Argument)
		case "run":
			before, start := cpuMicros(), time.Now()
			latencies := current.run(command.Argument)
			response = runResult{latencies, time.Since(start).Seconds(), cpuMicros() - before}
		case "check":
			if current.check != nil {
				current.check()
			}
		default:
			must(fmt.Errorf("unknown command %q", command.Name))
		}
		must(output.Encode(response))
	}
}

func open(options argument) scenario {
	connect := func() *clientv3.Client {
		client, err := clientv3.New(clientv3.Config{Endpoints: options.Endpoints[:1], DialTimeout: 5 * time.Second})
		must(err)
		return client
	}
	clients := make([]*clientv3.Client, options.Clients)
	for at := range clients {
		clients[at] = connect()
	}
	for caller := 1; caller < options.Callers; caller++ {
		clients = append(clients, clients[:options.Clients]...)
	}
	return scenarios[options.Scenario](clients, connect(), fmt.Sprintf("%s-%d", options.Scenario, os.Getpid()))
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func cpuMicros() int64 {
	var usage syscall.Rusage
	must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return (usage.Utime.Nano() + usage.Stime.Nano()) / 1000
}
