// One server of hashicorp/raft, as a guest of the laboratory.
package main

import (
	"fmt"
	"os"
	"shardlab/guest"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// src/settings.rs explains these.
var (
	me               = setting("me")
	electionTimeout  = time.Duration(setting("election_nanos"))
	maxInflight      = setting("max_inflight")
	fastPath         = setting("hashicorp.fast_path")
	transferAttempts = setting("hashicorp.transfer_attempts")
	guardsAppends    = setting("hashicorp.guard_appends") == 1
	guardsSnapshots  = setting("hashicorp.guard_snapshots") == 1
	applyDelay       = time.Duration(setting("hashicorp.apply_delay_millis")) * time.Millisecond
	persistDelay     = time.Duration(setting("hashicorp.persist_delay_millis")) * time.Millisecond
)

func setting(name string) uint64 {
	return must(strconv.ParseUint(os.Getenv(name), 10, 64))
}

func main() {
	disk, app := &store{}, &application{snapshotIsDue: make(chan struct{}, 1)}
	network := &transport{store: disk, consumer: make(chan raft.RPC)}
	network.queue = make(chan guest.Frame, 256)
	guest.Serve(func(frame guest.Frame) {
		switch frame.Kind {
		case frameAnswer:
			answered(frame)
		case frameRequest:
			network.receive(frame)
		case frameVote, frameEntry, frameSnapshot:
			disk.load(frame)
		case frameStart:
			go start(app, disk, network, frame.Numbers)
		case frameSave:
			if len(app.snapshotIsDue) == 0 {
				app.snapshotIsDue <- struct{}{}
			}
		case frameTransfer:
			go app.transfer(frame.Numbers[0])
		case framePropose, frameRead, frameChange:
			go app.operate(frame)
		}
	})
}

func start(app *application, disk *store, network *transport, founders []uint64) {
	config := raft.DefaultConfig()
	config.LocalID, config.Logger = raft.ServerID(name(me)), warnings{hclog.NewNullLogger()}
	config.HeartbeatTimeout, config.ElectionTimeout = electionTimeout, electionTimeout
	lease := time.Duration(setting("hashicorp.lease_percent"))
	config.LeaderLeaseTimeout = electionTimeout * lease / 100
	config.CommitTimeout = time.Duration(setting("commit_nanos"))
	config.MaxAppendEntries = int(setting("max_entries"))
	config.TrailingLogs = setting("hashicorp.trailing_logs")
	// A plan may add a removed server again.
	config.ShutdownOnRemove = false
	configurePreVote(config)
	if len(founders) > 0 && len(disk.entries) == 0 && disk.newest == nil {
		var members raft.Configuration
		for _, node := range founders {
			id, address := raft.ServerID(name(node)), raft.ServerAddress(name(node))
			members.Servers = append(members.Servers, raft.Server{ID: id, Address: address})
		}
		// A crash may have interrupted an earlier attempt after its first write.
		disk.term = 0
		must(0, raft.BootstrapCluster(config, disk, disk, disk, network, members))
	}
	app.library = must(raft.NewRaft(config, app, disk, disk, disk, network))
	watcher.start(app.library, app.elected)
	go app.takeSnapshots()
	network.serve()
}

// warnings puts the library's warnings into the trace. Its errors mostly repeat a lost message.
type warnings struct{ hclog.Logger }

func (warnings) Warn(message string, pairs ...any) {
	fmt.Println(append([]any{message}, pairs...)...)
}
