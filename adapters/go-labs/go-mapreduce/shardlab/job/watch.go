//go:build go1.21

package main

// Tells the adapter what the student's code does with files and calls, and in which lines.

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"

	"shardlab/guest/probe"
)

const (
	// The adapter would take a path in plain quotes for an import.
	ourDirectory    = `shardlab/`
	shownCharacters = 120
)

var (
	directory = os.Getenv("PWD")
	// The coordinator may run in another directory than the workers.
	workersDirectory = os.Getenv("SHARDLAB_WORKERS")
	// The path of each of the student's files begins with this.
	module = modulePrefix()
)

func modulePrefix() string {
	_, file, _, _ := runtime.Caller(0)
	return strings.TrimSuffix(file, ourDirectory+"job/watch.go")
}

// studentLine returns the innermost line of the student's code on the stack, or "". It passes over
// the skeleton's function call, whose caller says more.
func studentLine() string {
	var stack [16]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(3, stack[:])])
	for hasMore := true; hasMore; {
		var frame runtime.Frame
		frame, hasMore = frames.Next()
		inside, isInside := strings.CutPrefix(frame.File, module)
		if isInside && !strings.HasPrefix(inside, ourDirectory) && !strings.HasSuffix(frame.Function, ".call") {
			return fmt.Sprint(frame.File, ":", frame.Line)
		}
	}
	return ""
}

// shortName gives each file one name, however the program has spelled its path.
func shortName(name string) string {
	if name == "" {
		return name
	} else if !path.IsAbs(name) {
		name = path.Join(directory, name)
	}
	name = path.Clean(name)
	if short, err := filepath.Rel(workersDirectory, name); err == nil && strings.HasPrefix(name, "/src/") {
		return short
	}
	return name
}

func watchFile(operation, name, newName string, err error) {
	probe.Unordered(func() {
		var hasSucceeded uint64
		if err == nil {
			hasSucceeded = 1
		}
		if place := studentLine(); place != "" {
			send(fileFrame, []string{place, operation, shortName(name), shortName(newName)}, hasSucceeded)
		}
	})
}

func watchCall(method string, args, reply any, err error) {
	probe.Unordered(func() {
		outcome := "gets " + shown(reply)
		if err != nil {
			outcome = "gets the error " + shown(err)
		}
		send(stepFrame, []string{studentLine(), fmt.Sprintf("calls %s with %s, and %s", method, shown(args), outcome)})
	})
}

func shown(value any) string {
	// Solutions also pass pointers to pointers, which would appear as addresses.
	for it := reflect.ValueOf(value); it.Kind() == reflect.Pointer && it.Elem().Kind() == reflect.Pointer; it = it.Elem() {
		value = it.Elem().Interface()
	}
	text := []rune(strings.TrimPrefix(fmt.Sprintf("%+v", value), "&"))
	if len(text) > shownCharacters {
		return string(text[:shownCharacters]) + "..."
	}
	return string(text)
}
