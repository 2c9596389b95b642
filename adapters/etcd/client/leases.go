package client

// Keys with leases, and a lock that is built on them. No client renews a lease.

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/clientv3"
)

const (
	leasedPrefix = "leased-"
	leaseSeconds = 1
)

var errBusy = errors.New("another client has the lock")

// Whether some client has asked for a lease.
var hasLeases atomic.Bool

// create puts a key with a new lease, unless the key exists. It returns the revision of the put.
func (c *Client) create(ctx context.Context, key string) (clientv3.LeaseID, int64, error) {
	hasLeases.Store(true)
	lease, err := c.etcd.Grant(ctx, leaseSeconds)
	if err != nil {
		return 0, 0, err
	}
	floor, value := history.newest(), fmt.Sprintf("%x", lease.ID)
	reply, err := c.etcd.Txn(ctx).If(clientv3.Compare(clientv3.Version(key), "=", 0)).
		Then(clientv3.OpPut(key, value, clientv3.WithLease(lease.ID))).Commit()
	if err != nil {
		return 0, 0, err
	}
	history.answered(floor, reply.Header.Revision, change{key: value}.onlyIf(reply.Succeeded))
	if !reply.Succeeded {
		return 0, 0, errBusy
	}
	return lease.ID, reply.Header.Revision, nil
}

// Lease creates a key that must expire.
func (c *Client) Lease(ctx context.Context, _, value string) (string, error) {
	_, revision, err := c.create(ctx, leasedPrefix+value)
	return fmt.Sprint("created at revision ", revision), err
}

// Lock returns the revision of its key as the fencing token.
func (c *Client) Lock(ctx context.Context, key string) (uint64, error) {
	lease, revision, err := c.create(ctx, leasedPrefix+"lock-"+key)
	if err == nil {
		c.lock = lease
	}
	return uint64(revision), err
}

func (c *Client) Unlock(ctx context.Context, _ string) error {
	_, err := c.etcd.Revoke(ctx, c.lock)
	return err
}

// unexpired fails while some key has a lease.
func (c *Client) unexpired(ctx context.Context) error {
	if !hasLeases.Load() {
		return nil
	}
	reply, err := c.etcd.Get(ctx, leasedPrefix, clientv3.WithPrefix())
	if err == nil && len(reply.Kvs) > 0 {
		return fmt.Errorf("the key `%s` outlives its lease", reply.Kvs[0].Key)
	}
	return err
}
