// Load generator with etcd's Go client: puts, gets and listings, in a closed loop.
// Prints the result as one line of JSON (load-result.ts).
//
// Built with Debian's packages: GO111MODULE=off GOPATH=<folder>:/usr/share/gocode go build
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

var (
	endpoint   = flag.String("endpoint", "", "the URL of a node")
	operation  = flag.String("op", "put", "put, put-if-exists, put-with-lease, get, get-serializable; fill: each key once, in transactions; list, list-keys, count: all keys")
	headers    = flag.String("headers", "", "gRPC metadata of each call, as name,value,name,value")
	clients    = flag.Int("clients", 64, "clients in a closed loop")
	seconds    = flag.Float64("seconds", 5, "how long")
	keys       = flag.Int("keys", 10000, "how many different keys")
	valueBytes = flag.Int("value-bytes", 128, "length of a value")
	prefix     = flag.String("prefix", "bench/", "what keys begin with")
	batch      = flag.Int("batch", 128, "puts in a transaction")
	timeoutMs  = flag.Int("timeout-ms", 5000, "how long an operation may take before it counts as an error")
	seed       = flag.Int64("seed", 1, "of keys and values")
)

const clientsPerConnection = 16

// Number of random values. There are enough that no store benefits from compressing repeated values.
const valuesPrepared = 1000

func main() {
	flag.Parse()
	values := prepareValues()
	conns := dial()
	run := &run{conns: conns, values: values}
	if *operation == "fill" {
		run.fill()
	} else {
		run.closedLoop()
	}
	for _, conn := range conns {
		conn.close()
	}
	line, err := json.Marshal(run.result())
	if err != nil {
		fail(err)
	}
	fmt.Println(string(line))
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func dial() []etcd {
	conns := make([]etcd, (*clients+clientsPerConnection-1)/clientsPerConnection)
	for at := range conns {
		conn, err := connect()
		if err != nil {
			fail(err)
		}
		conns[at] = conn
	}
	return conns
}

func prepareValues() []string {
	dice := rand.New(rand.NewSource(*seed))
	values := make([]string, valuesPrepared)
	for at := range values {
		value := make([]byte, *valueBytes)
		dice.Read(value)
		values[at] = string(value)
	}
	return values
}

func getExisting(ctx context.Context, conn etcd, number int) (int, error) {
	isThere, err := conn.get(ctx, key(number))
	if err == nil && !isThere {
		return 0, fmt.Errorf("missing key: fill the store first")
	}
	return 1, err
}

func key(number int) string {
	return fmt.Sprintf("%s%010d", *prefix, number)
}

// Performs one operation and returns the number of keys written or read.
func (r *run) perform(conn etcd, dice *rand.Rand) (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(*timeoutMs)*time.Millisecond)
	defer cancel()
	switch *operation {
	// The variants are implemented by etcd.go.
	case "put", "put-if-exists", "put-with-lease":
		return 1, conn.put(ctx, key(dice.Intn(*keys)), r.values[dice.Intn(len(r.values))])
	case "get", "get-serializable":
		return getExisting(ctx, conn, dice.Intn(*keys))
	case "list", "list-keys", "count":
		count, err := conn.list(ctx, *prefix, *operation)
		if err == nil && count != *keys {
			return 0, fmt.Errorf("%d keys instead of %d", count, *keys)
		}
		return 1, err
	}
	return 0, fmt.Errorf("no such operation: %s", *operation)
}

// State shared by the workers of a run.
type run struct {
	conns   []etcd
	values  []string
	started time.Time
	ended   time.Time
	record  recorder
}

func (r *run) closedLoop() {
	r.started = time.Now()
	end := r.started.Add(time.Duration(*seconds * float64(time.Second)))
	var workers sync.WaitGroup
	for at := 0; at < *clients; at++ {
		workers.Add(1)
		go func(at int) {
			defer workers.Done()
			dice := rand.New(rand.NewSource(*seed*7919 + int64(at)))
			conn := r.conns[at%len(r.conns)]
			for {
				start := time.Now()
				if !start.Before(end) {
					return
				}
				count, err := r.perform(conn, dice)
				r.record.add(time.Since(start), count, err)
			}
		}(at)
	}
	workers.Wait()
	r.ended = time.Now()
}

// Writes each key once, so that every get finds its key.
func (r *run) fill() {
	r.started = time.Now()
	var next int64
	var workers sync.WaitGroup
	for at := 0; at < *clients; at++ {
		workers.Add(1)
		go func(conn etcd) {
			defer workers.Done()
			for {
				first := int(atomic.AddInt64(&next, int64(*batch))) - *batch
				if first >= *keys {
					return
				}
				start := time.Now()
				names := make([]string, 0, *batch)
				values := make([]string, 0, *batch)
				for number := first; number < first+*batch && number < *keys; number++ {
					names = append(names, key(number))
					values = append(values, r.values[number%len(r.values)])
				}
				err := conn.putAll(context.Background(), names, values)
				r.record.add(time.Since(start), len(names), err)
			}
		}(r.conns[at%len(r.conns)])
	}
	workers.Wait()
	r.ended = time.Now()
}

func ownCPU() int64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		fail(err)
	}
	return (usage.Utime.Nano() + usage.Stime.Nano()) / 1000
}
