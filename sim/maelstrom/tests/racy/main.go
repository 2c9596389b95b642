// Command racy serves unique-ids, with the mistake that its argument names.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"sync"
)

type message struct {
	Src, Dest string
	Body      map[string]any
}

var (
	mu    sync.Mutex
	count int
)

func next() int {
	if os.Args[1] != "no-lock" {
		mu.Lock()
		defer mu.Unlock()
	}
	id := count
	if os.Args[1] == "relock" {
		mu.Unlock()
		mu.Lock()
	}
	count = id + 1
	return id
}

func handle(request message) {
	body := map[string]any{"type": fmt.Sprint(request.Body["type"], "_ok"), "in_reply_to": request.Body["msg_id"]}
	if request.Body["type"] == "generate" {
		body["id"] = fmt.Sprint(request.Dest, "-", next())
	}
	json.NewEncoder(os.Stdout).Encode(map[string]any{"src": request.Dest, "dest": request.Src, "body": body})
}

func main() {
	for input := json.NewDecoder(os.Stdin); ; {
		var request message
		if input.Decode(&request) != nil {
			return
		}
		go handle(request)
	}
}
