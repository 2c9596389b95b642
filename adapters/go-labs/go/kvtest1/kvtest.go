//go:build go1.21

// Package kvtest replaces what solutions use of the course's tests of stores.
package kvtest

import (
	"time"

	"6.5840/kvsrv1/rpc"
	tester "6.5840/tester1"
)

const ElectionTimeout = time.Second

type IKVClerk interface {
	Get(key string) (string, rpc.Tversion, rpc.Err)
	Put(key, value string, version rpc.Tversion) rpc.Err
}

func RandValue(length int) string { return tester.Randstring(length) }
