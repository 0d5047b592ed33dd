//go:build zookeeper

// ZooKeeper with Debian's Go client. Each key is a znode. A get is a sync and then a read on the same connection, which is close to
// a linearizable read, but not equal to one (see systems/zookeeper.ts).
package main

import (
	"context"
	"time"

	"github.com/samuel/go-zookeeper/zk"
)

const anyVersion = -1

// Content of the nodes between the root and the keys.
var nothing = []byte{}

type zookeeper struct {
	conn *zk.Conn
}

// Errors are counted in the result. By default the client would also log each attempt.
type silent struct{}

func (silent) Printf(string, ...interface{}) {}

// Connects only to the first endpoint, which is the leader. Given several endpoints, the client would choose any of them.
func connect(endpoints []string) (store, error) {
	conn, _, err := zk.Connect(endpoints[:1], timeout(), zk.WithLogger(silent{}))
	if err != nil {
		return nil, err
	}
	connected := zookeeper{conn}
	for at, char := range *prefix {
		if char == '/' && at > 0 {
			if err := connected.create(context.Background(), (*prefix)[:at], nothing); err != nil && err != zk.ErrNodeExists {
				return nil, err
			}
		}
	}
	return connected, nil
}

func (z zookeeper) put(ctx context.Context, key, value string) error {
	err := z.set(ctx, key, []byte(value))
	if err != zk.ErrNoNode {
		return err
	}
	err = z.create(ctx, key, []byte(value))
	if err != zk.ErrNodeExists {
		return err
	}
	// Another client has created the node in the meantime.
	return z.set(ctx, key, []byte(value))
}

func (z zookeeper) set(ctx context.Context, key string, value []byte) error {
	return bounded(ctx, func() error {
		_, err := z.conn.Set(path(key), value, anyVersion)
		return err
	})
}

func (z zookeeper) create(ctx context.Context, key string, value []byte) error {
	return bounded(ctx, func() error {
		_, err := z.conn.Create(path(key), value, 0, zk.WorldACL(zk.PermAll))
		return err
	})
}

func (z zookeeper) get(ctx context.Context, key string) (bool, error) {
	err := bounded(ctx, func() error {
		if _, err := z.conn.Sync(path(key)); err != nil {
			return err
		}
		_, _, err := z.conn.Get(path(key))
		return err
	})
	if err == zk.ErrNoNode {
		return false, nil
	}
	return err == nil, err
}

// Writes all keys in one transaction. If a node is missing, it creates the missing ones in a second attempt.
func (z zookeeper) putAll(ctx context.Context, keys, values []string) error {
	sets := make([]interface{}, len(keys))
	for at, key := range keys {
		sets[at] = &zk.SetDataRequest{Path: path(key), Data: []byte(values[at]), Version: anyVersion}
	}
	err := z.multi(ctx, sets)
	if err != zk.ErrNoNode {
		return err
	}
	puts := make([]interface{}, len(keys))
	for at, key := range keys {
		isThere, err := z.exists(ctx, key)
		if err != nil {
			return err
		}
		puts[at] = sets[at]
		if !isThere {
			puts[at] = &zk.CreateRequest{Path: path(key), Data: []byte(values[at]), Acl: zk.WorldACL(zk.PermAll)}
		}
	}
	return z.multi(ctx, puts)
}

func (z zookeeper) multi(ctx context.Context, operations []interface{}) error {
	return bounded(ctx, func() error {
		_, err := z.conn.Multi(operations...)
		return err
	})
}

func (z zookeeper) exists(ctx context.Context, key string) (bool, error) {
	var isThere bool
	err := bounded(ctx, func() (err error) {
		isThere, _, err = z.conn.Exists(path(key))
		return err
	})
	if err != nil {
		return false, err
	}
	return isThere, nil
}

func (z zookeeper) close() {
	_ = bounded(context.Background(), func() error {
		z.conn.Close()
		return nil
	})
}

func path(key string) string {
	return "/" + key
}

func timeout() time.Duration {
	return time.Duration(*timeoutMs) * time.Millisecond
}

// Enforces the timeout. The client does not support contexts, and would wait for as long as its connection is open.
func bounded(ctx context.Context, operation func() error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- operation() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
