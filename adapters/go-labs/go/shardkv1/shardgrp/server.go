// Package shardgrp solves the groups of lab 5, to test the adapter.
package shardgrp

import (
	"bytes"
	"os"
	"sync"

	"6.5840/kvraft1/rsm"
	kvsrv "6.5840/kvsrv1"
	"6.5840/kvsrv1/rpc"
	"6.5840/labgob"
	"6.5840/labrpc"
	"6.5840/shardkv1/shardcfg"
	tester "6.5840/tester1"
)

var bug = os.Getenv("SHARDLAB_BUG")

// Step is a step of a move. Only an install has a state.
type Step struct {
	Verb       string
	Shard, Num int
	State      string
}

type Shard struct {
	// Of the latest move.
	Num      int
	IsServed bool
	Table    kvsrv.Table
}

type KVServer struct {
	mu     sync.Mutex
	rsm    *rsm.RSM
	shards []Shard
}

func StartServerShardGrp(servers []*labrpc.ClientEnd, gid tester.Tgid, me int, persister *tester.Persister, maxraftstate int) []any {
	for _, value := range []any{rsm.Op{}, rpc.GetArgs{}, rpc.PutArgs{}, Step{}} {
		labgob.Register(value)
	}
	kv := &KVServer{shards: make([]Shard, shardcfg.NShards)}
	for i := range kv.shards {
		kv.shards[i] = Shard{IsServed: gid == shardcfg.Gid1, Table: kvsrv.Table{}}
	}
	kv.rsm = rsm.MakeRSM(servers, me, persister, maxraftstate, kv)
	return []any{kv, kv.rsm.Raft()}
}

func (kv *KVServer) DoOp(req any) any {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	switch req := req.(type) {
	case rpc.GetArgs:
		if shard := &kv.shards[shardcfg.Key2Shard(req.Key)]; shard.IsServed {
			return shard.Table.Get(req.Key)
		}
	case rpc.PutArgs:
		shard := &kv.shards[shardcfg.Key2Shard(req.Key)]
		if shard.IsServed || bug == "frozen-shard-takes-puts" && len(shard.Table) > 0 {
			return shard.Table.Put(&req)
		}
	case Step:
		return rpc.Reply{Err: rpc.OK, Value: kv.shards[req.Shard].take(&req)}
	}
	return rpc.Reply{Err: rpc.ErrWrongGroup}
}

func (shard *Shard) take(step *Step) (state string) {
	switch {
	case step.Verb == "freeze" && step.Num >= shard.Num:
		shard.Num, shard.IsServed = step.Num, false
		return string(encode(shard.Table))
	case step.Verb == "install" && (step.Num > shard.Num || bug == "late-install-obeyed" && step.Num == shard.Num):
		*shard = Shard{Num: step.Num, IsServed: true, Table: kvsrv.Table{}}
		decode([]byte(step.State), &shard.Table)
	case step.Verb == "delete" && step.Num == shard.Num && bug != "shard-not-deleted":
		shard.Table = kvsrv.Table{}
	}
	return ""
}

func (kv *KVServer) Snapshot() []byte { return encode(kv.shards) }

func (kv *KVServer) Restore(snapshot []byte) {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	var shards []Shard
	decode(snapshot, &shards)
	for i := range shards {
		if bug == "owners-not-restored" {
			shards[i].IsServed = kv.shards[i].IsServed
		}
		kv.shards[i] = shards[i]
	}
}

func encode(value any) []byte {
	var buffer bytes.Buffer
	if err := labgob.NewEncoder(&buffer).Encode(value); err != nil {
		panic(err)
	}
	return buffer.Bytes()
}

func decode(content []byte, into any) {
	if err := labgob.NewDecoder(bytes.NewReader(content)).Decode(into); err != nil {
		panic(err)
	}
}

func (kv *KVServer) submit(req any) rpc.Reply {
	if err, result := kv.rsm.Submit(req); err == rpc.OK {
		return result.(rpc.Reply)
	}
	return rpc.Reply{Err: rpc.ErrWrongLeader}
}

func (kv *KVServer) Get(args *rpc.GetArgs, reply *rpc.Reply) {
	if _, leads := kv.rsm.Raft().GetState(); leads && bug == "group-reads-own-state" {
		*reply = kv.DoOp(*args).(rpc.Reply)
	} else {
		*reply = kv.submit(*args)
	}
}

func (kv *KVServer) Put(args *rpc.PutArgs, reply *rpc.Reply) { *reply = kv.submit(*args) }

func (kv *KVServer) FreezeShard(args *Step, reply *rpc.Reply) { *reply = kv.submit(*args) }

func (kv *KVServer) InstallShard(args *Step, reply *rpc.Reply) { *reply = kv.submit(*args) }

func (kv *KVServer) DeleteShard(args *Step, reply *rpc.Reply) { *reply = kv.submit(*args) }
