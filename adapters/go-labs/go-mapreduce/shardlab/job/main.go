//go:build go1.21

// Command job is the coordinator or a worker of lab 1, as its first argument says. The adapter has
// the map and reduce functions, so no plugin is needed.
package main

import (
	"encoding/json"
	"os"
	"reflect"
	"strconv"
	"sync"
	"time"

	"6.5840/mr"
	"shardlab/guest"
	"shardlab/guest/probe"
)

// The kinds of frames. The adapter's mapreduce/programs.rs has their contents.
const (
	mapFrame    = 'm'
	reduceFrame = 'r'
	fileFrame   = 'f'
	stepFrame   = 's'
	doneFrame   = 'd'
)

// Since 2026, both programs get the name of the socket as their first parameter.
const socket = "/tmp/5840-mr-socket"

var (
	asking  sync.Mutex
	answers = make(chan guest.Frame)
)

func main() {
	guest.OnInspect = probe.Inspect
	go guest.Serve(func(answer guest.Frame) { answers <- answer })
	if os.Args[1] == "worker" {
		start(mr.Worker, mapFunction, reduceFunction)
		return
	}
	reduceTasks, _ := strconv.Atoi(os.Args[2])
	made := start(mr.MakeCoordinator, os.Args[3:], reduceTasks)
	coordinator := made[0].Interface().(interface{ Done() bool })
	probe.FollowFields(coordinator)
	for !coordinator.Done() {
		time.Sleep(time.Second)
	}
	send(doneFrame, nil)
	time.Sleep(time.Second)
}

func start(function any, arguments ...any) []reflect.Value {
	if reflect.TypeOf(function).NumIn() > len(arguments) {
		arguments = append([]any{socket}, arguments...)
	}
	var values []reflect.Value
	for _, argument := range arguments {
		values = append(values, reflect.ValueOf(argument))
	}
	return reflect.ValueOf(function).Call(values)
}

func mapFunction(name, contents string) []mr.KeyValue {
	pairs := []mr.KeyValue{}
	for texts := ask(mapFrame, name, contents); len(texts) > 0; texts = texts[2:] {
		pairs = append(pairs, mr.KeyValue{Key: texts[0], Value: texts[1]})
	}
	return pairs
}

func reduceFunction(key string, values []string) string {
	return ask(reduceFrame, append([]string{key}, values...)...)[0]
}

// ask returns the result of a function of the adapter, after the time that this takes.
func ask(kind byte, texts ...string) (result []string) {
	place := studentLine()
	var answer guest.Frame
	probe.Unordered(func() {
		asking.Lock()
		defer asking.Unlock()
		send(kind, append([]string{place}, texts...))
		answer = <-answers
		must(json.Unmarshal(answer.Data, &result))
	})
	time.Sleep(time.Duration(answer.Numbers[0]))
	return result
}

// The locks in here must not hide a race between the student's goroutines.
func send(kind byte, texts []string, numbers ...uint64) {
	probe.Unordered(func() {
		data, err := json.Marshal(append([]string{}, texts...))
		must(err)
		probe.ReportFields()
		guest.Send(kind, data, numbers...)
	})
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
