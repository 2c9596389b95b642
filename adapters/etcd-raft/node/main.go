// One server of etcd's Raft library, as a guest of the laboratory. One goroutine drives a RawNode.
// Like Node, it goes on with ticks and messages while the application handles a Ready.
package main

import (
	"log"
	"math"
	"os"
	"shardlab/guest"
	"strconv"

	"go.etcd.io/etcd/raft"
)

// src/settings.rs explains these.
var (
	me                 = setting("me")
	boot               = setting("boot")
	electionNanos      = setting("election_nanos")
	inputsPerReady     = limit("inputs_per_ready")
	guardsChanges      = setting("etcd-raft.guard_changes") == 1
	repeatsChanges     = setting("etcd-raft.repeat_changes") == 1
	unreachablePercent = setting("etcd-raft.unreachable_percent")
	followersRead      = setting("etcd-raft.follower_reads") == 1
	retainedEntries    = setting("etcd-raft.retained_entries")
	applyDelayNanos    = setting("etcd-raft.apply_delay_millis") * 1e6
)

func setting(name string) uint64 {
	return must(strconv.ParseUint(os.Getenv(name), 10, 64))
}

// limit reads a setting for which 0 means no limit.
func limit(name string) uint64 {
	if value := setting(name); value > 0 {
		return value
	}
	return math.MaxUint64
}

type server struct {
	library *raft.RawNode
	store   store
	watcher watcher
	// The frames since the library has a Ready.
	inputs uint64
	// The application has a Ready, and has not called Advance.
	isBusy bool
	// What waits for the disk, for the service, and for a read index.
	writes  []*write
	batches []batch
	reads   []*read
	// The last entry that the service has applied, and the last that its snapshot covers.
	applied, covered uint64
}

func main() {
	s := &server{store: store{MemoryStorage: raft.NewMemoryStorage()}}
	guest.Serve(func(frame guest.Frame) {
		if s.library == nil {
			s.load(frame)
		} else {
			s.handle(frame)
		}
		if s.library != nil {
			s.watcher.report()
			s.advanceSoon()
		}
	})
}

func (s *server) handle(frame guest.Frame) {
	switch n := frame.Numbers; frame.Kind {
	case frameAnswer:
		answered(frame)
	case frameMessage:
		s.receive(frame.Data)
	case frameTick:
		s.library.Tick()
	case frameCompact:
		s.takeSnapshot()
	case frameTransfer:
		if s.leads() {
			s.library.TransferLeader(n[0])
		}
	case framePropose:
		s.answerProposal(n[0], s.mayPropose() && s.library.Propose(frame.Data) == nil)
	case frameRead:
		s.read(n[0])
	case frameSurvey:
		s.survey(n[0])
	case frameChange:
		s.change(n[0], n[1], proposal(n[2], n[3], n[4], n[5]))
	}
}

// open starts the library as a follower.
func (s *server) open() {
	config := &raft.Config{
		ID:                        me,
		ElectionTick:              int(setting("election_ticks")),
		HeartbeatTick:             int(setting("heartbeat_ticks")),
		Storage:                   &s.store,
		Applied:                   s.applied,
		MaxSizePerMsg:             limit("message_bytes"),
		MaxCommittedSizePerReady:  limit("etcd-raft.max_committed_size"),
		MaxUncommittedEntriesSize: limit("etcd-raft.max_uncommitted_size"),
		MaxInflightMsgs:           int(setting("max_inflight")),
		CheckQuorum:               setting("check_quorum") == 1,
		PreVote:                   setting("pre_vote") == 1,
		Logger:                    warnings{&raft.DefaultLogger{Logger: log.New(os.Stdout, "", 0)}},
	}
	configure(config)
	s.library = must(raft.NewRawNode(config))
	s.watcher.watch(s.library)
}

func (s *server) leads() bool {
	return s.watcher.role == raft.StateLeader
}

// warnings puts the library's warnings into the trace. Its other lines repeat the events.
type warnings struct{ raft.Logger }

func (warnings) Infof(string, ...any) {}
