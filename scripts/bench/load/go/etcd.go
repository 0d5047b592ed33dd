// etcd with its Go client over gRPC. Reads are linearizable by default.
package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.uber.org/zap"
	"google.golang.org/grpc/metadata"
)

const leaseSeconds = 3600

// A connection, safe for concurrent use.
type etcd struct {
	client  *clientv3.Client
	headers metadata.MD
	// Options of each put or get, as the operation requires.
	options []clientv3.OpOption
}

func connect() (etcd, error) {
	// Errors are counted in the result. By default the client would also log each attempt.
	silent := zap.NewProductionConfig()
	silent.Level = zap.NewAtomicLevelAt(zap.FatalLevel)
	client, err := clientv3.New(clientv3.Config{
		Endpoints:   []string{*endpoint},
		DialTimeout: 5 * time.Second,
		LogConfig:   &silent,
	})
	if err != nil {
		return etcd{}, err
	}
	conn := etcd{client: client}
	if *headers != "" {
		conn.headers = metadata.Pairs(strings.Split(*headers, ",")...)
	}
	switch *operation {
	case "get-serializable":
		conn.options = []clientv3.OpOption{clientv3.WithSerializable()}
	case "put-with-lease":
		// The lease is granted before the measurement starts, and all puts of the connection share it.
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(*timeoutMs)*time.Millisecond)
		defer cancel()
		lease, err := client.Grant(ctx, leaseSeconds)
		if err != nil {
			return etcd{}, err
		}
		conn.options = []clientv3.OpOption{clientv3.WithLease(lease.ID)}
	}
	return conn, nil
}

func (e etcd) withHeaders(ctx context.Context) context.Context {
	if e.headers == nil {
		return ctx
	}
	return metadata.NewOutgoingContext(ctx, e.headers)
}

func (e etcd) put(ctx context.Context, key, value string) error {
	if *operation == "put-if-exists" {
		return e.putIfExists(e.withHeaders(ctx), key, value)
	}
	_, err := e.client.Put(e.withHeaders(ctx), key, value, e.options...)
	return err
}

func (e etcd) putIfExists(ctx context.Context, key, value string) error {
	exists := clientv3.Compare(clientv3.CreateRevision(key), ">", 0)
	response, err := e.client.Txn(ctx).If(exists).Then(clientv3.OpPut(key, value)).Commit()
	if err == nil && !response.Succeeded {
		return errors.New("the comparison failed, so nothing was written: fill the store first")
	}
	return err
}

func (e etcd) get(ctx context.Context, key string) (bool, error) {
	response, err := e.client.Get(e.withHeaders(ctx), key, e.options...)
	if err != nil {
		return false, err
	}
	return len(response.Kvs) > 0, nil
}

func (e etcd) list(ctx context.Context, prefix, operation string) (int, error) {
	options := []clientv3.OpOption{clientv3.WithPrefix()}
	switch operation {
	case "list-keys":
		options = append(options, clientv3.WithKeysOnly())
	case "count":
		options = append(options, clientv3.WithCountOnly())
	}
	answer, err := e.client.Get(ctx, prefix, options...)
	if err != nil {
		return 0, err
	}
	if operation != "count" && len(answer.Kvs) != int(answer.Count) {
		return len(answer.Kvs), nil
	}
	return int(answer.Count), nil
}

func (e etcd) putAll(ctx context.Context, keys, values []string) error {
	puts := make([]clientv3.Op, len(keys))
	for at, key := range keys {
		puts[at] = clientv3.OpPut(key, values[at])
	}
	_, err := e.client.Txn(ctx).Then(puts...).Commit()
	return err
}

func (e etcd) close() {
	e.client.Close()
}
