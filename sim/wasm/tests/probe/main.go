// Command probe tries the part of the host that its argument names, and prints what it sees.
package main

import (
	"bufio"
	"fmt"
	"io"
	"math/rand"
	"os"
	"runtime"
	"time"
)

var hoard [][]byte

func main() {
	parts := map[string]func(){
		"chance": chance, "clock": clock, "echo": echo, "files": files, "host": host, "power": power,
		"spin": spin, "allocate": allocate, "flood": flood, "exit": exit, "collect": collect,
		"recurse": func() { recurse(0) },
		"quiet":   func() { fmt.Println(choices(false)) },
		"logging": func() { fmt.Println(choices(true)) },
		"panic":   func() { hoard[3] = nil },
	}
	for name, part := range partsForLinux {
		parts[name] = part
	}
	parts[os.Args[1]]()
	time.Sleep(time.Hour)
}

func chance() {
	closed := make(chan int)
	close(closed)
	for key := range map[int]int{1: 0, 2: 0, 3: 0, 4: 0, 5: 0} {
		select {
		case <-closed:
			fmt.Println(key, rand.Int())
		case <-closed:
			fmt.Println(key, time.Now().UnixNano())
		}
	}
}

func clock() {
	start := time.Now()
	for time.Since(start) < time.Second {
	}
	time.Sleep(time.Second)
	fmt.Println(start.Year(), time.Since(start).Round(time.Millisecond))
	time.Sleep(time.Minute)
	fmt.Println("a minute later")
}

func echo() {
	time.AfterFunc(time.Second, func() { fmt.Println("timer") })
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fmt.Println(lines.Text())
	}
}

func files() {
	fmt.Println(os.MkdirAll("a/b", 0o700), os.WriteFile("a/b/log", []byte("one"), 0o600))
	log, _ := os.OpenFile("/a/b/log", os.O_RDWR|os.O_APPEND, 0)
	fmt.Println(os.Rename("a", "tmp/c"), os.Remove("tmp/c") != nil)
	log.WriteString(" two three")
	log.Truncate(7)
	entries, _ := os.ReadDir("tmp/c")
	_, gone := os.Stat("a/b/log")
	_, twice := os.OpenFile("tmp/c/b/log", os.O_CREATE|os.O_EXCL, 0o600)
	fmt.Println(entries, os.IsNotExist(gone), os.IsExist(twice), os.RemoveAll("tmp/c"))
	log.Seek(-5, io.SeekEnd)
	rest, _ := io.ReadAll(log)
	fmt.Println(string(rest), log.Truncate(1<<40) != nil)
}

func host() {
	_, absolute := os.Stat(os.Args[2])
	_, relative := os.Stat("../../../../../.." + os.Args[2])
	entries, _ := os.ReadDir("/")
	fmt.Println(absolute != nil, relative != nil, os.Symlink("a", "b") != nil, entries, os.Environ())
}

func power() {
	if content, err := os.ReadFile("data"); err == nil {
		fmt.Println(string(content))
		return
	}
	file, _ := os.Create("data")
	root, _ := os.Open(".")
	file.WriteString("synced")
	file.Sync()
	root.Sync()
	file.WriteString(", pending")
}

func spin() {
	for {
	}
}

func allocate() {
	for {
		hoard = append(hoard, make([]byte, 64<<20))
	}
}

func collect() {
	var lists [100][]*int
	for i := range lists {
		lists[i] = make([]*int, 200_000)
		for at, target := 0, new(int); at < len(lists[i]); at++ {
			lists[i][at] = target
		}
		time.Sleep(time.Millisecond)
	}
	runtime.GC()
	fmt.Println(len(lists[99]))
}

func recurse(depth int) int { return recurse(depth+1) + 1 }

func flood() { os.Stdout.Write(make([]byte, 5<<20)) }

func exit() {
	fmt.Fprint(os.Stderr, "no config")
	os.Exit(3)
}
