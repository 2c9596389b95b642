//go:build go1.21

package node

// Says where the student's goroutines are.

import (
	"fmt"
	"runtime"
	"slices"
	"sort"
	"strings"

	"shardlab/guest/probe"
)

func stacks() []string {
	for size := 64 << 10; ; size *= 4 {
		dump := make([]byte, size)
		if length := runtime.Stack(dump, true); length < size || size >= 4<<20 {
			return strings.Split(string(dump[:length]), "\n\n")
		}
	}
}

// Senders names the lines of the goroutines whose sends have just ended. They are ready to run, but
// still inside the runtime's code for a send. A dump shows only the first fact, and a profile only
// the second.
func Senders() string {
	// A dump of very many goroutines takes so long that it would count as an endless loop.
	if runtime.NumGoroutine() > 100 {
		return ""
	}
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
			if place := innermostPlace(lines); isSending[place] {
				places, isSending[place] = append(places, ", at "+place), false
			}
		}
	}
	sort.Strings(places)
	return strings.Join(places, "")
}

// waitsToSendAt tells whether a goroutine is blocked in the send statement at this site.
func waitsToSendAt(site probe.Site) bool {
	place, _, _ := strings.Cut(site.String(), "\t")
	return slices.ContainsFunc(stacks(), func(stack string) bool {
		lines := strings.Split(stack, "\n")
		return len(lines) > 2 && strings.Contains(lines[0], "[chan send") && innermostPlace(lines) == place
	})
}

// A stack has a heading with the state, and then lines for a function and its place in turn.
func innermostPlace(lines []string) string {
	place, _, _ := strings.Cut(strings.TrimSpace(lines[2]), " +")
	return place
}

func isOfStudent(place string) bool {
	inside, isInModule := strings.CutPrefix(place, "6.5840/")
	directory, _, _ := strings.Cut(inside, "/")
	return isInModule && directory != "labrpc" && directory != "shardlab" && directory != "tester1"
}
