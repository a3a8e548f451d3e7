package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// fetch URL prints the status code and the body of a response. Unlike get it is a program, so that
// until can poll it.
func fetch() {
	client := http.Client{Timeout: 10 * time.Second}
	response, err := client.Get(os.Args[1])
	if err == nil {
		defer response.Body.Close()
		fmt.Println(response.StatusCode)
		_, err = io.Copy(os.Stdout, response.Body)
	}
	if err != nil {
		fmt.Println(err)
	}
}

// exported FILE… asserts that the scrape in stdout has every metric that the files name.
func exported(ts *testscript.TestScript, _ bool, files []string) {
	scrape, metricName := ts.ReadFile("stdout"), regexp.MustCompile(`\b(?:skep|swarm)_[a-z]+_[a-z_]+`)
	for _, file := range files {
		names := metricName.FindAllString(ts.ReadFile(file), -1)
		if len(names) == 0 {
			ts.Fatalf("%s names no metric", file)
		}
		for _, name := range names {
			if !strings.Contains(scrape, "\n# TYPE "+name+" ") {
				ts.Fatalf("%s names the metric %s, which is not exported", file, name)
			}
		}
	}
}
