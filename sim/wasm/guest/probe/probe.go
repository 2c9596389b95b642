//go:build go1.21

// Package probe has the functions that instrumented code calls: it finds data races, delays
// goroutines at locks, and tells the laboratory which line has done what.
//
// A guest has one thread, but the garbage collector can switch goroutines in any function. So the
// variables of this package change only between enter and leave.
package probe

import (
	"runtime"
	"strconv"
	"unsafe"
)

// A Site is a place in the code. 0 is none.
type Site uint32

// goroutine is what each goroutine of the patched runtime has room for.
type goroutine struct {
	clock vector
	reads pastReads
	// The memory of a reply, and the last site that has written to it.
	replyFrom, replySize uint32
	replySite            Site
	chain                uint8
	// Whether another goroutine may know the clock, which must then advance.
	isPublished bool
	// Above 0 while synchronization gives no order.
	ignoring int8
	locks    int8
}

// The compiler refuses a goroutine that outgrows its room.
var _ [stateBytes - unsafe.Sizeof(goroutine{})]byte

func start(parent, child *goroutine) {
	parent.isPublished = true
	*child = goroutine{clock: parent.clock, reads: parent.reads, chain: parent.chain, isPublished: true}
	if w := parent.ownDelay(); w != nil {
		w.hasActed = true
	}
}

// Alone lets no other goroutine run during the call. In contrast to a lock, it gives no order.
func Alone(call func()) {
	enter(nil)
	call()
	leave()
}

// Unordered calls code whose locks and atomic operations give no order to the program's goroutines.
func Unordered(call func()) {
	g, _, _ := enter(nil)
	leave()
	g.ignoring++
	call()
	g.ignoring--
}

var isDefined []bool

// Number makes the site known to the host, and returns its name there.
func (site Site) Number() uint32 {
	if site == 0 {
		return 0
	}
	enter(nil)
	for int(site) >= len(isDefined) {
		isDefined = append(isDefined, false)
	}
	if !isDefined[site] {
		isDefined[site] = true
		defineSite(uint32(site), unsafe.Pointer(unsafe.StringData(sites[site])), uint32(len(sites[site])))
	}
	leave()
	return uint32(site)
}

// String is the file and the line, a tab, and what stands there.
func (site Site) String() string { return sites[site] }

var callers = map[[5]uintptr]Site{}

// Caller returns the innermost line of instrumented code on the stack. It passes over a function
// that only wraps a call or a save.
func Caller() Site {
	if !isOn {
		return 0
	}
	var stack [5]uintptr
	runtime.Callers(3, stack[:])
	enter(nil)
	site, isKnown := callers[stack]
	leave()
	if !isKnown {
		site = addCaller(stack)
	}
	return site
}

func addCaller(stack [5]uintptr) (site Site) {
	count := 0
	for count < len(stack) && stack[count] != 0 {
		count++
	}
	place, frames := "", runtime.CallersFrames(stack[:count])
	for hasMore := count > 0; hasMore; {
		var frame runtime.Frame
		frame, hasMore = frames.Next()
		if wrappers, isInstrumented := files[frame.File]; isInstrumented {
			place = frame.File + ":" + strconv.Itoa(frame.Line) + "\t"
			hasMore = hasMore && isWithin(wrappers, frame.Line)
		}
	}
	enter(nil)
	if place != "" {
		site, sites = Site(len(sites)), append(sites, place)
	}
	callers[stack] = site
	leave()
	return site
}

func isWithin(ranges [][2]int, line int) bool {
	for _, lines := range ranges {
		if lines[0] <= line && line <= lines[1] {
			return true
		}
	}
	return false
}

// FollowReply notes from now on which site of this goroutine writes to this memory.
func FollowReply(reply unsafe.Pointer, size uintptr) {
	g, at, _ := enter(reply)
	g.replyFrom, g.replySize, g.replySite = at, uint32(size), 0
	leave()
}

// ReplySite is the last such site.
func ReplySite() Site {
	g, _, _ := enter(nil)
	defer leave()
	return g.replySite
}

var (
	sentType any
	onSend   func(any, Site)
)

// FollowSends calls report before a value is sent to a channel, if its type is that to which the
// nil pointer points.
func FollowSends(nilPointer any, report func(any, Site)) { sentType, onSend = nilPointer, report }

// Sending stands around the value of a send statement.
func Sending[T any](value T, site Site) T {
	if sentType == any((*T)(nil)) {
		onSend(value, site)
	}
	return value
}

// Turn begins each turn of a loop that may be waiting for another goroutine, if the build asks for
// that.
var Turn = func(line int) {}
