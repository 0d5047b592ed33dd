// The bulk jobs. isolation/bulk.ts has the same ones, and documents them.
package main

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const (
	importBatch = 128
	largeKeys   = 64
)

type bulkResult struct {
	Keys    int      `json:"keys"`
	Seconds float64  `json:"seconds"`
	Errors  []string `json:"errors"`
}

// Makes the call with this sequence number, and returns the number of keys that it processed.
func bulkCall(client *clientv3.Client, options argument, values []string, at int) (int, error) {
	ctx, cancel := options.callContext()
	defer cancel()
	prefix := options.Prefixes[at%len(options.Prefixes)]
	checked := func(keys int) (int, error) {
		if keys != options.KeysPerPrefix {
			return 0, fmt.Errorf("expected %d keys, found %d", options.KeysPerPrefix, keys)
		}
		return keys, nil
	}
	switch options.Job {
	case "listings":
		response, err := client.Get(ctx, prefix, clientv3.WithPrefix())
		if err != nil {
			return 0, err
		}
		return checked(len(response.Kvs))
	case "writing-counts":
		count := clientv3.OpGet(prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
		response, err := client.Txn(ctx).Then(count, clientv3.OpPut("counted/"+prefix, values[0])).Commit()
		if err != nil {
			return 0, err
		}
		return checked(int(response.Responses[0].GetResponseRange().Count))
	case "deletions":
		response, err := client.Delete(ctx, prefix, clientv3.WithPrefix())
		if err != nil {
			return 0, err
		}
		return checked(int(response.Deleted))
	case "import":
		puts := make([]clientv3.Op, importBatch)
		for offset, value := range values {
			puts[offset] = clientv3.OpPut(keyName(at*importBatch+offset, "import/"), value)
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		return len(puts), err
	case "large-values":
		key := keyName(at%largeKeys, "large/")
		_, err := client.Put(ctx, key, values[at%len(values)])
		if err == nil {
			_, err = client.Get(ctx, key)
		}
		return 1, err
	}
	panic("unknown job " + options.Job)
}

func runBulk(client *clientv3.Client, options argument) bulkResult {
	values := make([]string, importBatch)
	for at := range values {
		values[at] = options.randomValue()
	}
	result := bulkResult{Errors: []string{}}
	var calls int64
	var mutex sync.Mutex
	var callers sync.WaitGroup
	next := func() int { return int(atomic.AddInt64(&calls, 1)) - 1 }
	start := time.Now()
	for caller := 0; caller < options.Callers; caller++ {
		callers.Add(1)
		go func() {
			defer callers.Done()
			for at := next(); at < options.CallsMax && time.Since(start).Seconds() < options.Seconds; at = next() {
				keys, err := bulkCall(client, options, values, at)
				mutex.Lock()
				if err == nil {
					result.Keys += keys
				} else {
					result.Errors = append(result.Errors, err.Error())
				}
				mutex.Unlock()
			}
		}()
	}
	callers.Wait()
	result.Seconds = time.Since(start).Seconds()
	return result
}
