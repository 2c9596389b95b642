//go:build linux

package main

// The conformance probes for the network. They connect only to their own sockets on loopback.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

const anyPort = "127.0.0.1:0"

// cause drops the addresses from an error, because ports vary.
func cause(_ any, err error) error {
	if operation, ok := err.(*net.OpError); ok {
		return operation.Err
	}
	return err
}

func listen() net.Listener     { return keep(net.Listen("tcp", anyPort)) }
func read(from net.Conn) error { return cause(from.Read(make([]byte, 1))) }
func write(to net.Conn) error  { return cause(to.Write([]byte("xy"))) }

func connect(dialer net.Dialer) (client, server *net.TCPConn) {
	listener := listen()
	client = keep(dialer.Dial("tcp", listener.Addr().String())).(*net.TCPConn)
	return client, keep(listener.Accept()).(*net.TCPConn)
}

func tryConnected(name string, probe func(client, server *net.TCPConn) any) {
	try(name, func() any { return probe(connect(net.Dialer{})) })
}

func probeStreams() {
	tryConnected("half-close", func(client, server *net.TCPConn) any {
		return all(client.CloseWrite(), read(server), write(server), read(client), write(client))
	})
	tryConnected("data-before-close", func(client, server *net.TCPConn) any {
		return all(write(server), server.Close(), string(must(io.ReadAll(client))))
	})
	tryConnected("write-after-peer-close", func(client, server *net.TCPConn) any {
		first := all(server.Close(), read(client), write(client))
		for {
			if err := write(client); err != nil {
				return all(first, err)
			}
		}
	})
	tryConnected("close-with-unread-data", func(client, server *net.TCPConn) any {
		return all(write(client), read(server), server.Close(), read(client))
	})
	tryConnected("reset", func(client, server *net.TCPConn) any {
		return all(server.SetLinger(0), server.Close(), read(client), read(client), write(client))
	})
	tryConnected("deadline", func(client, _ *net.TCPConn) any {
		return all(client.SetReadDeadline(time.Now().Add(time.Millisecond)), read(client))
	})
	tryConnected("use-after-close", func(client, _ *net.TCPConn) any {
		return all(client.Close(), read(client), write(client))
	})
	tryConnected("close-read", func(client, _ *net.TCPConn) any {
		return all(client.CloseRead(), read(client))
	})
}

func probeDialing() {
	tryConnected("refused", func(client, _ *net.TCPConn) any {
		return cause(net.Dial("tcp", client.LocalAddr().String()))
	})
	try("address-in-use", func() any { return cause(net.Listen("tcp", listen().Addr().String())) })
	try("listener-closes", func() any {
		listener := listen()
		client := keep(net.Dial("tcp", listener.Addr().String()))
		return all(listener.Close(), read(client), cause(listener.Accept()))
	})
	try("local-address", func() any {
		client, server := connect(net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}})
		seen := server.RemoteAddr().(*net.TCPAddr)
		return all(seen.IP, seen.String() == client.LocalAddr().String())
	})
	try("local-address-in-use", func() any {
		dialer := net.Dialer{LocalAddr: listen().Addr()}
		return cause(dialer.Dial("tcp", listen().Addr().String()))
	})
	try("unix-socket", func() any {
		listener := keep(net.Listen("unix", "sock"))
		client := keep(net.Dial("unix", "sock"))
		return all(listener.Addr(), write(client), read(keep(listener.Accept())))
	})
	try("unix-socket-file", func() any {
		listener := must(net.Listen("unix", "sock"))
		kind := must(os.Stat("sock")).Mode().Type()
		return all(kind, listener.Close(), errorOf(os.Stat("sock")), errorOf(net.Dial("unix", "sock")))
	})
	try("unix-socket-left-behind", func() any {
		listener := must(net.Listen("unix", "sock")).(*net.UnixListener)
		listener.SetUnlinkOnClose(false)
		check(listener.Close())
		before := all(errorOf(net.Dial("unix", "sock")), errorOf(net.Listen("unix", "sock")))
		check(os.Remove("sock"))
		keep(net.Listen("unix", "sock"))
		return all(before, write(keep(net.Dial("unix", "d/../sock"))))
	})
	try("unix-socket-abstract", func() any {
		name := fmt.Sprint("@shardlab-probe-", os.Getpid())
		refused := cause(net.Dial("unix", name))
		keep(net.Listen("unix", name))
		return all(refused, cause(net.Listen("unix", name)), write(keep(net.Dial("unix", name))))
	})
	try("unix-datagram-file", func() any {
		keep(net.ListenPacket("unixgram", "sock"))
		return errorOf(os.Stat("sock"))
	})
}

func bindUDP() *net.UDPConn { return keep(net.ListenPacket("udp", anyPort)).(*net.UDPConn) }

func dialUDP(to net.Addr) *net.UDPConn { return keep(net.Dial("udp", to.String())).(*net.UDPConn) }

func tryDatagrams(name string, probe func(client, server *net.UDPConn) any) {
	try(name, func() any {
		server := bindUDP()
		return probe(dialUDP(server.LocalAddr()), server)
	})
}

func probeDatagrams() {
	buffer := make([]byte, 9)
	tryDatagrams("udp", func(client, server *net.UDPConn) any {
		check(write(client))
		n, source, err := server.ReadFrom(buffer)
		must(server.WriteTo([]byte("reply"), source))
		isClient := source.String() == client.LocalAddr().String()
		return all(n, err, isClient, string(buffer[:must(client.Read(buffer))]), server.RemoteAddr())
	})
	tryDatagrams("udp-boundaries", func(client, server *net.UDPConn) any {
		for _, payload := range []string{"too long for the buffer", "", "x"} {
			must(client.Write([]byte(payload)))
		}
		n, _, flags, _, err := server.ReadMsgUDP(buffer, nil)
		return all(n, flags&syscall.MSG_TRUNC, err, must(server.Read(buffer)), must(server.Read(buffer)))
	})
	tryDatagrams("udp-largest", func(client, _ *net.UDPConn) any {
		return all(cause(client.Write(make([]byte, 65_507))), cause(client.Write(make([]byte, 65_508))))
	})
	tryDatagrams("udp-refused", func(client, server *net.UDPConn) any {
		return all(server.Close(), write(client), read(client), write(client))
	})
	tryDatagrams("udp-stranger", func(client, server *net.UDPConn) any {
		must(bindUDP().WriteTo([]byte("stranger"), client.LocalAddr()))
		_, _, err := server.WriteMsgUDP([]byte("peer"), nil, client.LocalAddr().(*net.UDPAddr))
		return all(err, string(buffer[:must(client.Read(buffer))]))
	})
	tryDatagrams("udp-wrong-destination", func(client, server *net.UDPConn) any {
		return all(write(server), cause(client.WriteTo(buffer, server.LocalAddr())))
	})
	tryDatagrams("udp-deadline", func(_, server *net.UDPConn) any {
		check(server.SetReadDeadline(time.Now().Add(time.Millisecond)))
		_, _, err := server.ReadFrom(buffer)
		return cause(nil, err)
	})
	try("udp-address-in-use", func() any {
		return cause(net.ListenPacket("udp", bindUDP().LocalAddr().String()))
	})
}

func setOption(socket syscall.RawConn, name, value int) (err error) {
	check(socket.Control(func(fd uintptr) {
		err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, name, value)
	}))
	return err
}

func probeOptions() {
	try("dial-control", func() (result any) {
		connect(net.Dialer{Control: func(network, _ string, socket syscall.RawConn) error {
			result = all(network, setOption(socket, syscall.TCP_KEEPCNT, 3))
			return nil
		}})
		return result
	})
	try("listen-control", func() any {
		config := net.ListenConfig{Control: func(_, address string, _ syscall.RawConn) error {
			return errors.New("not at " + address)
		}}
		return cause(config.Listen(context.Background(), "tcp", anyPort))
	})
	tryConnected("common-options", func(client, _ *net.TCPConn) any {
		return all(client.SetNoDelay(true), client.SetKeepAlive(true), client.SetReadBuffer(1<<16))
	})
	tryConnected("invalid-option", func(client, _ *net.TCPConn) any {
		socket := must(client.SyscallConn())
		return all(setOption(socket, syscall.TCP_KEEPCNT, 0), setOption(socket, 999, 1))
	})
	tryConnected("other-options", func(client, _ *net.TCPConn) any {
		return setOption(must(client.SyscallConn()), syscall.TCP_CORK, 1)
	})
	tryConnected("getsockopt", func(client, _ *net.TCPConn) (result any) {
		check(must(client.SyscallConn()).Control(func(fd uintptr) {
			result = all(syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_KEEPALIVE))
		}))
		return result
	})
}

func probeNames() {
	ctx := context.Background()
	offline := net.Resolver{PreferGo: true}
	offline.Dial = func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("probes send no DNS queries")
	}
	try("localhost", func() any { return must(offline.LookupIP(ctx, "ip4", "localhost"))[0] })
	try("invalid-name", func() any { return errorOf(offline.LookupHost(ctx, "a..b")) })
	try("service-name", func() any { return all(offline.LookupPort(ctx, "tcp", "https")) })
	try("loopback-interface", func() any {
		lo := must(net.InterfaceByName("lo"))
		return all(lo.Flags&(net.FlagUp|net.FlagLoopback), must(lo.Addrs())[0])
	})
	try("missing-interface", func() any { return errorOf(net.InterfaceByName("missing")) })
}
