// Command store is a key/value store over HTTP. Each key belongs to one server, and the others
// forward its requests. Without the flag -sync, a power failure loses acknowledged writes.
package main

import (
	"flag"
	"hash/crc32"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
)

func main() {
	listen := flag.String("listen", ":8080", "the address to serve")
	peers := flag.String("peers", "localhost:8080", "the addresses of all servers")
	self := flag.Int("self", 0, "the position of this server among the peers")
	syncs := flag.Bool("sync", false, "sync the journal before each reply")
	flag.Parse()
	log.SetFlags(0)

	data, all := openJournal("journal", *syncs), strings.Split(*peers, ",")
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		key := r.URL.Path[1:]
		if owner := int(crc32.ChecksumIEEE([]byte(key))>>8) % len(all); owner != *self {
			httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: all[owner]}).ServeHTTP(w, r)
		} else if r.Method == http.MethodPut {
			value, err := io.ReadAll(r.Body)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			data.put(key, string(value))
		} else if value, found := data.get(key); found {
			io.WriteString(w, value)
		} else {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	log.Fatal(http.ListenAndServe(*listen, nil))
}
