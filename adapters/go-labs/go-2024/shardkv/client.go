package shardkv

import (
	"math/rand"
	"time"

	"6.5840/kvraft"
	"6.5840/labrpc"
	"6.5840/shardctrler"
)

func key2shard(key string) int {
	if key == "" {
		return 0
	}
	return int(key[0]) % shardctrler.NShards
}

type Clerk struct {
	controller *shardctrler.Clerk
	config     shardctrler.Config
	makeEnd    func(string) *labrpc.ClientEnd
	id, seq    int64
}

func MakeClerk(controllers []*labrpc.ClientEnd, makeEnd func(string) *labrpc.ClientEnd) *Clerk {
	return &Clerk{controller: shardctrler.MakeClerk(controllers), makeEnd: makeEnd, id: rand.Int63()}
}

func (ck *Clerk) call(verb, key, value string) string {
	ck.seq++
	args := kvraft.Args{Verb: verb, Key: key, Value: value, Clerk: ck.id, Seq: ck.seq}
	for ; ; ck.config = ck.controller.Query(-1) {
		for _, server := range ck.config.Groups[ck.config.Shards[key2shard(key)]] {
			var reply kvraft.Reply
			if ck.makeEnd(server).Call("ShardKV.Execute", &args, &reply) && reply.IsDone {
				return reply.Value
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (ck *Clerk) Get(key string) string { return ck.call("Get", key, "") }

func (ck *Clerk) Put(key, value string) { ck.call("Put", key, value) }

func (ck *Clerk) Append(key, value string) { ck.call("Append", key, value) }
