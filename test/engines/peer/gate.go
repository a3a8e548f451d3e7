package main

import (
	"context"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"regexp"
	"strings"
	"time"
)

// gate relays the Docker API from one socket to another. If the file "trap" has a pattern for "METHOD URL", it creates
// the file "trapped" once the engine has carried out such a request, and withholds the answer while "trap" exists.
func gate(socket, engine string) error {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	return http.Serve(listener, &httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "docker" },
		FlushInterval: -1,
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", engine)
		}},
		ModifyResponse: func(r *http.Response) error {
			trap, _ := os.ReadFile("trap")
			pattern := strings.TrimSpace(string(trap))
			matches, _ := regexp.MatchString(pattern, r.Request.Method+" "+r.Request.URL.RequestURI())
			if pattern == "" || !matches || r.StatusCode >= http.StatusBadRequest {
				return nil
			}
			err := os.WriteFile("trapped", []byte("trapped\n"), 0o600)
			for exists("trap") {
				time.Sleep(50 * time.Millisecond)
			}
			return err
		},
	})
}
