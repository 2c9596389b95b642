package kvraft

import (
	"math/rand"
	"time"

	"6.5840/labrpc"
)

type Clerk struct {
	servers []*labrpc.ClientEnd
	leader  int
	id, seq int64
}

func MakeClerk(servers []*labrpc.ClientEnd) *Clerk { return &Clerk{servers: servers, id: rand.Int63()} }

func (ck *Clerk) call(verb, key, value string) string {
	ck.seq++
	for ; ; time.Sleep(100 * time.Millisecond) {
		for range ck.servers {
			var reply Reply
			if ck.servers[ck.leader].Call("KVServer.Execute", &Args{verb, key, value, ck.id, ck.seq}, &reply) && reply.IsDone {
				return reply.Value
			}
			ck.leader = (ck.leader + 1) % len(ck.servers)
		}
	}
}

func (ck *Clerk) Get(key string) string { return ck.call("Get", key, "") }

func (ck *Clerk) Put(key, value string) { ck.call("Put", key, value) }

func (ck *Clerk) Append(key, value string) { ck.call("Append", key, value) }
