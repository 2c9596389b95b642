//go:build go1.21

package probe

// Marks the points at which the servers of a group must have equal states.

import (
	"path"
	"reflect"
	"slices"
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
	// The goroutine that takes them, how many commands it has got, and whether it has changed a field.
	applier    *goroutine
	commands   int
	hasApplied bool
	// The highest index that the service has got.
	lastTaken int
)

// Taking is called when a service has got a message from Raft, and has yet to apply it.
func Taking(isCommand bool, index int, site Site) {
	applier, _, _ = enter(nil)
	leave()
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
	lastTaken, HasNewSnapshot, commands = index, false, commands+1
	if markState(uint64(index-1), origin) == 1 {
		isAtMark = true
		// Otherwise the commands may be waiting for another goroutine.
		if hasApplied || commands == 1 {
			showFields()
		}
	}
}

// isReplicated guesses whether a field of a server is a part of its state machine. A single number
// is more often a server's own. If any goroutine but the applier writes to a field, it is either
// not replicated, or not known to be up to date.
func isReplicated(owner reflect.Type, of reflect.Type, name string) bool {
	isOfService := !strings.HasPrefix(owner.Name(), "Raft") && owner.Name() != "RSM"
	isShared := func(it field) bool { return it.hasOtherWriter && it.isPartOf(name) }
	return isOfService && !isPlain(of) && !isLocal(of, 5) && !slices.ContainsFunc(fields, isShared)
}

// isLocal tells whether a type leads to a channel, or to the network as a clerk does.
func isLocal(of reflect.Type, depth int) bool {
	if name := path.Base(of.PkgPath()); name == "labrpc" || name == "tester1" || of.Kind() == reflect.Chan {
		return true
	}
	switch of.Kind() {
	case reflect.Array, reflect.Map, reflect.Pointer, reflect.Slice:
		return depth > 0 && isLocal(of.Elem(), depth-1)
	case reflect.Struct:
		for i := 0; i < of.NumField(); i++ {
			if depth > 0 && isLocal(of.Field(i).Type, depth-1) {
				return true
			}
		}
	}
	return false
}
