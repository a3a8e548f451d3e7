package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// The files of this file's commands are in the container's writable layer.
const (
	workDir     = "/work"
	crashesFile = "/crashes"
	attribute   = "user.note"
)

// serveFragile serves until /crash/N makes it exit N times in a row. /well answers until /sick is requested.
func serveFragile() error {
	left, _ := os.ReadFile(crashesFile) // absent at the first start
	if n, _ := strconv.Atoi(string(left)); n > 0 {
		crash(n)
	}
	var sick atomic.Bool
	http.HandleFunc("/sick", func(http.ResponseWriter, *http.Request) { sick.Store(true) })
	http.HandleFunc("/well", func(http.ResponseWriter, *http.Request) {
		if sick.Load() {
			panic(http.ErrAbortHandler)
		}
	})
	http.HandleFunc("/crash/{times}", func(_ http.ResponseWriter, r *http.Request) {
		n, _ := strconv.Atoi(r.PathValue("times"))
		crash(n)
	})
	return serve(":8080")
}

func crash(times int) {
	err := errors.Join(os.WriteFile(crashesFile, []byte(strconv.Itoa(times-1)), 0o600), appendTo("/crashed", []byte("x")))
	fmt.Println("crashes", times, err)
	os.Exit(1)
}

// scribble makes a folder with files of several kinds, deletes a file of the image, and logs that it has.
func scribble(name string) error {
	dir := filepath.Join(workDir, name)
	file := filepath.Join(dir, "key")
	return errors.Join(
		os.MkdirAll(dir, 0o750),
		os.WriteFile(file, []byte(name), 0o600),
		os.Chown(file, 1234, 5678),
		os.Chmod(file, 0o640|fs.ModeSetgid),
		unix.Setxattr(file, attribute, []byte(name), 0),
		os.Link(file, filepath.Join(dir, "link")),
		os.Symlink("key", filepath.Join(dir, "symlink")),
		os.RemoveAll("/bin/sh"),
		appendTo("/proc/1/fd/1", []byte("scribbled "+name+"\n")),
	)
}

// survey prints everything that scribble changes.
func survey() error {
	fmt.Println("has /bin/sh:", exists("/bin/sh"))
	if !exists(workDir) {
		return nil
	}
	return filepath.Walk(workDir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		stat := info.Sys().(*syscall.Stat_t)
		if info.IsDir() {
			fmt.Printf("%s %v %d:%d\n", path, info.Mode(), stat.Uid, stat.Gid)
			return nil
		}
		content, err := os.ReadFile(path)
		note := make([]byte, 100)
		size, _ := unix.Lgetxattr(path, attribute, note) // negative if there is none
		fmt.Printf("%s %v %d:%d links=%d note=%s %s\n", path, info.Mode(), stat.Uid, stat.Gid, stat.Nlink, note[:max(size, 0)], content)
		return err
	})
}

// fill writes some files of the same size.
func fill(count, bytes string) error {
	n, errCount := strconv.Atoi(count)
	size, errSize := strconv.Atoi(bytes)
	if err := errors.Join(errCount, errSize, os.MkdirAll("/filled", 0o755)); err != nil {
		return err
	}
	content := make([]byte, size)
	for i := range n {
		if err := os.WriteFile("/filled/"+strconv.Itoa(i), content, 0o600); err != nil {
			return err
		}
	}
	return nil
}
