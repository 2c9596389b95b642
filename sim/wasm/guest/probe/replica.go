//go:build go1.21

package probe

// Marks the points at which the servers of a group must have equal states.

import (
	"reflect"
	"strings"
)

// replica follows the messages that the service takes from Raft.
var replica struct {
	// The line that takes them. Another line would get them late, when the state is unknown.
	site     Site
	hasRelay bool
	highest  int
}

// Taking is called when a service has got a command from Raft, and has yet to apply it.
func Taking(isCommand bool, index int, site Site) {
	r := &replica
	if !isCommand {
		return
	}
	r.hasRelay = r.hasRelay || r.site != 0 && r.site != site
	r.site = site
	if r.hasRelay || index <= r.highest {
		return
	}
	isRestored := uint32(0)
	if index > r.highest+1 {
		isRestored = 1
	}
	r.highest = index
	if markState(uint64(index-1), isRestored) == 1 {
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
