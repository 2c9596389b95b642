// Package shardctrler solves the controller of lab 5, to test the adapter.
package shardctrler

import (
	"os"

	kvsrv "6.5840/kvsrv1"
	"6.5840/kvsrv1/rpc"
	kvtest "6.5840/kvtest1"
	"6.5840/shardkv1/shardcfg"
	"6.5840/shardkv1/shardgrp"
	tester "6.5840/tester1"
)

var bug = os.Getenv("SHARDLAB_BUG")

type ShardCtrler struct {
	store  kvtest.IKVClerk
	groups *shardgrp.Clerk
}

func MakeShardCtrler(clnt *tester.Clnt) *ShardCtrler {
	return &ShardCtrler{kvsrv.MakeClerk(clnt, tester.ServerName(tester.GRP0, 0)), shardgrp.MakeClerk(clnt)}
}

func (sck *ShardCtrler) read(key string) (*shardcfg.ShardConfig, rpc.Tversion) {
	text, version, _ := sck.store.Get(key)
	return shardcfg.FromString(text), version
}

func (sck *ShardCtrler) Query() *shardcfg.ShardConfig {
	current, _ := sck.read("current")
	return current
}

func (sck *ShardCtrler) InitConfig(first *shardcfg.ShardConfig) {
	sck.store.Put("current", first.String(), 0)
}

func (sck *ShardCtrler) InitController() {
	if bug != "successor-does-nothing" {
		sck.complete()
	}
}

func (sck *ShardCtrler) ChangeConfigTo(next *shardcfg.ShardConfig) {
	if stored, version := sck.read("next"); stored.Num < next.Num || bug == "rival-is-displaced" {
		sck.store.Put("next", next.String(), version)
	}
	sck.complete()
}

// complete carries out the stored change, whichever controller has stored it.
func (sck *ShardCtrler) complete() {
	next, _ := sck.read("next")
	current, version := sck.read("current")
	if next.Num != current.Num+1 {
		return
	}
	// Returns false if another controller has completed the change.
	take := func(owner *shardcfg.ShardConfig, method string, step *shardgrp.Step) bool {
		for {
			reply, _ := sck.groups.Call(owner.ServersOf(step.Shard), method, step)
			if reply.Err == rpc.OK {
				step.State = reply.Value
				return true
			} else if sck.Query().Num >= next.Num {
				return false
			}
		}
	}
	for shard, gid := range next.Shards {
		if gid == current.Shards[shard] {
			continue
		}
		freeze := shardgrp.Step{Verb: "freeze", Shard: shard, Num: next.Num}
		isMoved := take(current, "FreezeShard", &freeze) && freeze.State != "" &&
			take(next, "InstallShard", &shardgrp.Step{Verb: "install", Shard: shard, Num: next.Num, State: freeze.State}) &&
			take(current, "DeleteShard", &shardgrp.Step{Verb: "delete", Shard: shard, Num: next.Num})
		if !isMoved {
			return
		}
	}
	sck.store.Put("current", next.String(), version)
}
