//go:build go1.21

package probe

// Marks the points at which the servers of a group must have equal states.

import (
	"reflect"
	"strings"
)

// How a state has come about. The laboratory knows these numbers.
const (
	fromLog = iota
	fromSnapshot
	afterGap
)

var (
	// HasNewSnapshot is true if the service has got a snapshot since its last command. That includes
	// one on its disk.
	HasNewSnapshot bool
	// The line that takes the messages of Raft. Another line would get them late.
	taker    Site
	hasRelay bool
	// The highest index that the service has got.
	lastTaken int
)

// Taking is called when a service has got a message from Raft, and has yet to apply it.
func Taking(isCommand bool, index int, site Site) {
	hasRelay, taker = hasRelay || taker != 0 && taker != site, site
	HasNewSnapshot = HasNewSnapshot || !isCommand
	if !isCommand || hasRelay || index <= lastTaken {
		return
	}
	origin := uint32(afterGap)
	if index == lastTaken+1 {
		origin = fromLog
	} else if HasNewSnapshot {
		origin = fromSnapshot
	}
	lastTaken, HasNewSnapshot = index, false
	if markState(uint64(index-1), origin) == 1 {
		isAtMark = true
		showFields()
	}
}

// isReplicated guesses whether a field of a server is a part of its state machine. A single number
// is more often a server's own, and so is anything that has a channel.
func isReplicated(owner, of reflect.Type) bool {
	return !strings.HasPrefix(owner.Name(), "Raft") && owner.Name() != "RSM" && !isPlain(of) && !hasChannel(of, 4)
}

func hasChannel(of reflect.Type, depth int) bool {
	switch of.Kind() {
	case reflect.Array, reflect.Map, reflect.Pointer, reflect.Slice:
		return depth > 0 && hasChannel(of.Elem(), depth-1)
	case reflect.Struct:
		for i := 0; i < of.NumField(); i++ {
			if depth > 0 && hasChannel(of.Field(i).Type, depth-1) {
				return true
			}
		}
	}
	return of.Kind() == reflect.Chan
}
