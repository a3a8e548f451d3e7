package sitechecknode

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/fstest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
)

func TestWorkLeavesOutHealthChecksAndLogs(t *testing.T) {
	t.Parallel()
	processes := ReadProcesses(fstest.MapFS{
		"10/stat": {Data: []byte("10 (postgres) S 9 0 0 0 0 0 0 0 0 0 10 20 30 40 20 0 1 0 0")},
		"11/stat": {Data: []byte("11 (a) b) S 10 0 0 0 0 0 0 0 0 0 100 0 0 0 20 0 1 0 0")},
		"11/io":   {Data: []byte("wchar: 9000\nread_bytes: 1\nwrite_bytes: 2\ncancelled_write_bytes: 4\n")},
		"12/stat": {Data: []byte("12 (pg_isready) S 9 0 0 0 0 0 0 0 0 0 500 0 0 0 20 0 1 0 0")},
	})
	want := &skep.TaskWork{Cpu: durationpb.New(2 * time.Second), DiskBytes: 3}
	if got := processes.WorkOf(10); !proto.Equal(got, want) || processes.WorkOf(13) != nil {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestWorkersThatCrashAreBusyOnlyInTheFirstMinute(t *testing.T) {
	t.Parallel()
	for uptime, want := range map[string]time.Duration{"159.90": 46 * time.Second, "160.00": time.Second, "175.00": 6 * time.Second} {
		processes := ReadProcesses(fstest.MapFS{
			"uptime":  {Data: []byte(uptime + " 12.50\n")},
			"10/stat": {Data: []byte("10 (master) S 9 0 0 0 0 0 0 0 0 0 60 40 3000 1000 20 0 1 0 10000")},
			"11/stat": {Data: []byte("11 (worker) R 10 0 0 0 0 0 0 0 0 0 500 0 0 0 20 0 1 0 15500")},
		})
		if got := processes.WorkOf(10).Cpu.AsDuration(); got != want {
			t.Errorf("at %s: got %v, want %v", uptime, got, want)
		}
	}
}

func TestDirectRequestLooksForwarded(t *testing.T) {
	t.Parallel()
	client, server := net.Pipe()
	received := make(chan *http.Request, 1)
	go func() {
		request, _ := http.ReadRequest(bufio.NewReader(server))
		received <- request
		io.WriteString(server, "HTTP/1.1 502 Bad Gateway\r\n\r\n")
	}()
	request := &skep.SiteRequest{Host: "shop.example", Path: "/", EntryPoints: []*skep.EntryPoint{{}}, ForwardedFrom: &skep.EntryPoint{Tls: true}}
	got := new(Client).Request(t.Context(), func(context.Context, uint32) (net.Conn, error) { return client, nil },
		&skep.NodeRequestSites{Direct: true, Requests: []*skep.SiteRequest{request}, Timeout: durationpb.New(time.Hour)})
	if want := (&skep.NodeSiteAnswers{Direct: true, Answers: []*skep.SiteAnswer{{Status: 502}}}); !proto.Equal(got, want) {
		t.Errorf("got %v, want only the status", got)
	}
	if r := <-received; r.Host != request.Host || r.Header.Get("X-Forwarded-Host") != r.Host || r.Header.Get("X-Forwarded-Proto") != "https" {
		t.Errorf("the task got %s with %v", r.Host, r.Header)
	}
}
