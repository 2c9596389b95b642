// Package shardkv solves the clerk of lab 5, to test the adapter.
package shardkv

import (
	"os"
	"time"

	"6.5840/kvsrv1/rpc"
	kvtest "6.5840/kvtest1"
	"6.5840/shardkv1/shardcfg"
	"6.5840/shardkv1/shardctrler"
	"6.5840/shardkv1/shardgrp"
	tester "6.5840/tester1"
)

var bug = os.Getenv("SHARDLAB_BUG")

type Clerk struct {
	sck    *shardctrler.ShardCtrler
	groups *shardgrp.Clerk
	config *shardcfg.ShardConfig
}

func MakeClerk(clnt *tester.Clnt, sck *shardctrler.ShardCtrler) kvtest.IKVClerk {
	return &Clerk{sck: sck, groups: shardgrp.MakeClerk(clnt)}
}

func (ck *Clerk) call(key, method string, args any) (_ rpc.Reply, isRetry bool) {
	for ; ; ck.config = nil {
		if ck.config == nil {
			ck.config = ck.sck.Query()
		}
		reply, hasRetried := ck.groups.Call(ck.config.ServersOf(shardcfg.Key2Shard(key)), method, args)
		isRetry = hasRetried || isRetry && bug != "new-group-is-certain"
		if reply.Err == rpc.ErrWrongGroup {
			time.Sleep(50 * time.Millisecond)
		} else if reply.Err != rpc.ErrWrongLeader {
			return reply, isRetry
		}
	}
}

func (ck *Clerk) Get(key string) (string, rpc.Tversion, rpc.Err) {
	reply, _ := ck.call(key, "Get", &rpc.GetArgs{Key: key})
	return reply.Value, reply.Version, reply.Err
}

func (ck *Clerk) Put(key, value string, version rpc.Tversion) rpc.Err {
	reply, isRetry := ck.call(key, "Put", &rpc.PutArgs{Key: key, Value: value, Version: version})
	if reply.Err == rpc.ErrVersion && isRetry {
		return rpc.ErrMaybe
	}
	return reply.Err
}
