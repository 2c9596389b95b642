// Package shardctrler solves the controller of 2018 to 2024, to test the adapter.
package shardctrler

import (
	"maps"
	"slices"

	"6.5840/labgob"
	"6.5840/labrpc"
	"6.5840/replica"
	tester "6.5840/tester1"
)

const NShards = 10

type Config struct {
	Num    int
	Shards [NShards]int
	Groups map[int][]string
}

type Args struct {
	Verb            string
	Joining         map[int][]string
	Leaving         []int
	Shard, Gid, Num int
	Clerk, Seq      int64
}

type Reply struct {
	IsDone bool
	Config Config
}

type history struct {
	configs []Config
	changes map[int64]int64
}

func (h *history) Execute(command any) any {
	args, next := command.(Args), h.configs[len(h.configs)-1]
	if args.Verb == "Query" {
		if 0 <= args.Num && args.Num < next.Num {
			next = h.configs[args.Num]
		}
		next.Groups = maps.Clone(next.Groups)
		return Reply{true, next}
	}
	if args.Seq <= h.changes[args.Clerk] {
		return Reply{IsDone: true}
	}
	if next.Num++; replica.Bug != "configurations-share-groups" {
		next.Groups = maps.Clone(next.Groups)
	}
	maps.Copy(next.Groups, args.Joining)
	for _, gid := range args.Leaving {
		delete(next.Groups, gid)
	}
	if args.Verb == "Move" {
		next.Shards[args.Shard] = args.Gid
	} else {
		next.balance()
	}
	h.configs, h.changes[args.Clerk] = append(h.configs, next), args.Seq
	return Reply{IsDone: true}
}

// balance leaves the larger shares to the groups that have most shards already.
func (c *Config) balance() {
	if len(c.Groups) == 0 || replica.Bug == "balances-from-scratch" {
		c.Shards = [NShards]int{}
	}
	var gids, places []int
	loads := map[int]int{}
	for _, gid := range c.Shards {
		loads[gid]++
	}
	for gid := range c.Groups {
		gids = append(gids, gid)
	}
	if replica.Bug != "balances-in-map-order" {
		slices.Sort(gids)
	}
	slices.SortStableFunc(gids, func(one, other int) int { return loads[other] - loads[one] })
	for len(gids) > 0 && len(places) < NShards {
		places = append(places, gids[len(places)%len(gids)])
	}
	var moving []int
	for shard, gid := range c.Shards {
		if at := slices.Index(places, gid); at >= 0 {
			places = slices.Delete(places, at, at+1)
		} else {
			moving = append(moving, shard)
		}
	}
	for i, gid := range places {
		c.Shards[moving[i]] = gid
	}
}

// The controller takes no snapshots.
func (*history) Snapshot() []byte { return nil }

func (*history) Restore([]byte) {}

type ShardCtrler struct{ replica *replica.Replica }

func StartServer(servers []*labrpc.ClientEnd, me int, persister *tester.Persister) *ShardCtrler {
	first := &history{[]Config{{Groups: map[int][]string{}}}, map[int64]int64{}}
	sc := &ShardCtrler{replica.Start(servers, me, persister, -1, first)}
	// Raft has read its log by now. The course allows that, because a restart keeps the process.
	labgob.Register(Args{})
	return sc
}

func (sc *ShardCtrler) Execute(args *Args, reply *Reply) {
	*reply, _ = sc.replica.Submit(*args).(Reply)
}
