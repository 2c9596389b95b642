//go:build go1.21

// Package link is what the replaced packages share: the frames of the adapter, and seeded delays.
//
// The build constraint of these packages selects the version of the language, whatever the
// student's go.mod says.
package link

import (
	"fmt"
	"math/rand"
	"runtime"
	"time"

	"shardlab/guest"
	"shardlab/guest/probe"
)

// The kinds of frames. The adapter's frames.rs has their contents.
const (
	Boot      = 'b'
	Request   = 'q'
	Reply     = 'r'
	Save      = 'w'
	State     = 't'
	Start     = 's'
	Command   = 'c'
	Snapshot  = 'p'
	Next      = 'n'
	Misuse    = 'm'
	Deadlock  = 'd'
	Remark    = 'o'
	Overtake  = 'v'
	Operation = 'x'
	Execute   = 'e'
	Restore   = 'u'
)

// Delays is separate from the student's generator, so that neither changes the other's numbers.
var Delays *rand.Rand

// Activity has an element if the server's term or role may have changed.
var Activity = make(chan struct{}, 1)

// Touch reports activity.
func Touch() {
	probe.Unordered(func() {
		select {
		case Activity <- struct{}{}:
		default:
		}
	})
}

// Opened is closed when the function that starts the server has returned.
var Opened = make(chan struct{})

// Send is guest.Send. Its lock must not hide a race between the student's goroutines.
func Send(kind byte, data []byte, numbers ...uint64) {
	probe.Unordered(func() { guest.Send(kind, data, numbers...) })
}

// paused says where a goroutine waits in Yield, until it goes on or is overtaken.
var paused string

// Yield sometimes lets other goroutines run, as the scheduler of a real machine may. If one of them
// gets as far as a Yield of its own, the trace says so, with these words for the moment.
func Yield(moment, name string) {
	if paused != "" {
		Send(Overtake, []byte(paused))
		paused = ""
	}
	draw := Delays.Intn(16)
	if draw >= 4 {
		return
	}
	own := moment + " " + name
	if paused = own; draw == 0 {
		time.Sleep(time.Duration(Delays.Int63n(int64(2 * time.Millisecond))))
	} else {
		runtime.Gosched()
	}
	if paused == own {
		paused = ""
	}
}

// Fail ends the run. The text continues a sentence that begins with the name of the server.
func Fail(format string, values ...any) {
	Send(Misuse, fmt.Appendf(nil, format, values...))
}

// Note tells the student what the tester has done. Reports show it among their key events.
func Note(format string, values ...any) {
	Send(Remark, fmt.Appendf(nil, format, values...))
}

// Locate returns the number of a site for the next frame. The changes of fields precede that frame.
func Locate(site probe.Site) uint64 {
	probe.ReportFields()
	return uint64(site.Number())
}

// Flag is the number for a boolean.
func Flag(value bool) uint64 {
	if value {
		return 1
	}
	return 0
}
