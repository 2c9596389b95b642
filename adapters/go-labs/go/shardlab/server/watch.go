//go:build go1.21

package main

// Follows the term and the role of the server, and notices when it stops answering.

import (
	"fmt"
	"runtime"
	"sort"
	"strings"
	"time"

	"6.5840/shardlab/link"
	"shardlab/guest"
	"shardlab/guest/probe"
)

// A pause or a jump of the clock counts as one tick.
const (
	tick     = 250 * time.Millisecond
	maxTicks = 12
)

// A caller is a goroutine whose calls of Raft must return.
type caller struct {
	method string
	ticks  int
}

var service, observer caller

func (c *caller) call(method string, call func()) {
	*c = caller{method: method}
	probe.Forget()
	call()
	c.method = ""
}

func reportState() {
	var known, now struct {
		term  int
		leads bool
	}
	for range link.Activity {
		runtime.Gosched()
		observer.call("GetState", func() { now.term, now.leads = peer.GetState() })
		if now != known {
			known = now
			guest.Send(link.State, nil, uint64(max(now.term, 0)), link.Flag(now.leads))
		}
	}
}

func findDeadlock() {
	for {
		link.Touch()
		time.Sleep(tick)
		// A call that takes the lock many times may be late only because of the plan.
		if probe.IsDelaying() {
			continue
		}
		for _, c := range []*caller{&service, &observer} {
			if c.ticks++; c.method != "" && c.ticks > maxTicks {
				text := "has not returned from `%s` for %v. Its goroutines wait here:\n%s"
				guest.Send(link.Deadlock, fmt.Appendf(nil, text, c.method, maxTicks*tick, waits()+holders()))
			}
		}
	}
}

func stacks() []string {
	dump := make([]byte, 4<<20)
	return strings.Split(string(dump[:runtime.Stack(dump, true)]), "\n\n")
}

// senders names the lines of the goroutines whose sends have just ended. They are ready to run, but
// still inside the runtime's code for a send. A dump shows only the first fact, and a profile only
// the second.
func senders() string {
	records := make([]runtime.StackRecord, 2*runtime.NumGoroutine())
	count, _ := runtime.GoroutineProfile(records)
	isSending := map[string]bool{}
	for _, record := range records[:min(count, len(records))] {
		frames, isInSend := runtime.CallersFrames(record.Stack()), false
		frame, hasMore := frames.Next()
		for ; hasMore && strings.HasPrefix(frame.Function, "runtime."); frame, hasMore = frames.Next() {
			isInSend = isInSend || frame.Function == "runtime.chansend" || frame.Function == "runtime.selectgo"
		}
		if isInSend && isOfStudent(frame.File) {
			isSending[fmt.Sprint(frame.File, ":", frame.Line)] = true
		}
	}
	var places []string
	for _, stack := range stacks() {
		if lines := strings.Split(stack, "\n"); len(lines) > 2 && strings.Contains(lines[0], "[runnable") {
			if place, _, _ := strings.Cut(strings.TrimSpace(lines[2]), " +"); isSending[place] {
				places, isSending[place] = append(places, ", at "+place), false
			}
		}
	}
	sort.Strings(places)
	return strings.Join(places, "")
}

// waits has a line for each place in the student's code at which goroutines wait.
func waits() string {
	var lines []string
	isKnown := map[string]bool{}
	for _, stack := range stacks() {
		if line := wait(strings.Split(stack, "\n")); line != "" && !isKnown[line] {
			lines, isKnown[line] = append(lines, line), true
		}
	}
	sort.Strings(lines)
	return strings.Join(lines, "\n")
}

// holders has a line for each lock that is held.
func holders() (lines string) {
	for _, site := range probe.Holders() {
		place, rest, _ := strings.Cut(site.String(), "\t")
		function, _, _ := strings.Cut(rest, "\t")
		lines += "\n  a lock is held since " + function[strings.LastIndex(function, ".")+1:] + " took it (" + place + ")"
	}
	return lines
}

// A stack has a heading with the state, and then lines for a function and its place in turn.
func wait(stack []string) string {
	_, state, _ := strings.Cut(strings.TrimSuffix(stack[0], "]:"), "[")
	state, _, _ = strings.Cut(state, ",")
	var calls []string
	for i := 1; i+1 < len(stack) && strings.HasSuffix(stack[i], ")") && len(calls) < 3; i += 2 {
		place, _, _ := strings.Cut(strings.TrimSpace(stack[i+1]), " +")
		switch {
		case strings.HasPrefix(place, "6.5840/labrpc/") && calls == nil:
			state = "Call"
		case isOfStudent(place):
			function := stack[i][:strings.LastIndex(stack[i], "(")]
			function = function[strings.LastIndexAny(function, "/)")+1:]
			calls = append(calls, strings.TrimPrefix(function, ".")+" ("+place+")")
		}
	}
	if calls == nil {
		return ""
	}
	return "  " + state + " in " + strings.Join(calls, ", called by ")
}

func isOfStudent(place string) bool {
	inside, isInModule := strings.CutPrefix(place, "6.5840/")
	directory, _, _ := strings.Cut(inside, "/")
	return isInModule && directory != "labrpc" && directory != "shardlab"
}
