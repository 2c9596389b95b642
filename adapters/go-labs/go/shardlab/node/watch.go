//go:build go1.21

package node

// Follows the term and the role of the server, and notices when it stops working.

import (
	"fmt"
	"runtime"
	"strings"
	"time"

	"6.5840/shardlab/link"
	"shardlab/guest/probe"
)

// A pause or a jump of the clock counts as one tick.
const (
	tick     = 250 * time.Millisecond
	maxTicks = 12
)

// Raft is what the Rafts of all years have.
type Raft interface {
	Start(command any) (int, int, bool)
	GetState() (int, bool)
}

// A caller is a goroutine whose calls of Raft must return.
type caller struct {
	method string
	ticks  int
}

// A state is a result of GetState.
type state struct {
	term  int
	leads bool
}

var (
	known             state
	service, observer caller
	// The last send to applyCh, and the ticks since then.
	sender      probe.Site
	senderTicks int
	// Whether Kill has been called, and whether it has returned. The server may then stop working.
	isDying, isKilled bool
)

func (c *caller) call(method string, call func()) {
	*c = caller{method: method}
	probe.Forget()
	call()
	c.method = ""
}

// Call calls a method of Raft as its service. The call must return soon.
func Call(method string, call func()) { service.call(method, call) }

// Kill calls that method of Raft, and stops watching the server.
func Kill(kill func()) {
	isDying = true
	Call("Kill", kill)
	isKilled = true
}

// Leads returns what ReportState has last reported.
func Leads() bool { return known.leads }

// HasApplied tells that a message passes applyCh. A server may hold its lock while its service
// works through a backlog. If the site is not 0, the service must take the message soon.
func HasApplied(site probe.Site) { observer.ticks, sender, senderTicks = 0, site, 0 }

// ReportState never returns.
func ReportState(peer Raft) {
	var now state
	for range link.Activity {
		runtime.Gosched()
		observer.call("GetState", func() { now.term, now.leads = peer.GetState() })
		// Some Rafts tell their service with a term of -1 that they have been killed.
		if isDying && now.term < known.term {
			now = state{term: known.term}
		}
		if now != known {
			known = now
			link.Send(link.State, nil, uint64(max(now.term, 0)), link.Flag(now.leads))
		}
	}
}

// FindDeadlock never returns. A server that may wait for other groups gets only a note.
func FindDeadlock(mayWait bool) {
	report := func(what, more string) {
		text := fmt.Sprintf("%s for %v", what, maxTicks*tick)
		if mayWait {
			link.Note("the server %s", text)
		} else {
			link.Send(link.Deadlock, []byte(text+more))
		}
	}
	for {
		link.Touch()
		time.Sleep(tick)
		// A call that takes the lock many times may be late only because of the plan.
		if probe.IsDelaying() || isKilled {
			continue
		}
		for _, c := range []*caller{&service, &observer} {
			if c.ticks++; c.method != "" && c.ticks == maxTicks+1 {
				report("has not returned from `"+c.method+"`", "")
			}
		}
		if senderTicks++; sender != 0 && senderTicks == maxTicks+1 && waitsToSendAt(sender) {
			place, _, _ := strings.Cut(sender.String(), "\t")
			report("has not taken a message from `applyCh`", ", although Raft sends one ("+place+")")
		}
	}
}
