package shardctrler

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

func (ck *Clerk) call(args Args) Config {
	ck.seq++
	args.Clerk, args.Seq = ck.id, ck.seq
	for ; ; time.Sleep(100 * time.Millisecond) {
		for range ck.servers {
			var reply Reply
			if ck.servers[ck.leader].Call("ShardCtrler.Execute", &args, &reply) && reply.IsDone {
				return reply.Config
			}
			ck.leader = (ck.leader + 1) % len(ck.servers)
		}
	}
}

func (ck *Clerk) Query(num int) Config { return ck.call(Args{Verb: "Query", Num: num}) }

func (ck *Clerk) Join(groups map[int][]string) { ck.call(Args{Verb: "Join", Joining: groups}) }

func (ck *Clerk) Leave(gids []int) { ck.call(Args{Verb: "Leave", Leaving: gids}) }

func (ck *Clerk) Move(shard, gid int) { ck.call(Args{Verb: "Move", Shard: shard, Gid: gid}) }
