// Package lock solves the lock of lab 2, to test the adapter.
package lock

import (
	"os"
	"time"

	"6.5840/kvsrv1/rpc"
	kvtest "6.5840/kvtest1"
)

var bug = os.Getenv("SHARDLAB_BUG")

type Lock struct {
	ck       kvtest.IKVClerk
	name, id string
}

func MakeLock(ck kvtest.IKVClerk, name string) *Lock { return &Lock{ck, name, kvtest.RandValue(8)} }

func (lk *Lock) Acquire() {
	for {
		holder, version, _ := lk.ck.Get(lk.name)
		if holder == lk.id && bug != "lock-ignores-maybe" {
			return
		} else if holder != "" {
			time.Sleep(30 * time.Millisecond)
		} else if err := lk.ck.Put(lk.name, lk.id, version); err == rpc.OK || err == rpc.ErrMaybe && bug == "lock-trusts-maybe" {
			return
		}
	}
}

func (lk *Lock) Release() {
	if holder, version, _ := lk.ck.Get(lk.name); holder == lk.id {
		lk.ck.Put(lk.name, "", version)
	}
}
