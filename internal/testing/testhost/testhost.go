package testhost

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// Port returns a TCP port that is reserved on 127.0.0.1 until the test ends. Connections to it are
// refused unless the test listens on it, which it may do any number of times.
//
// A socket stays bound to the port without listening. Linux then never picks the port for another
// socket, but lets a listener ask for it if both set SO_REUSEADDR, as Go's listeners do.
func Port(t testing.TB) int {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("reserve a port: %v", err)
		}
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	check(err)
	t.Cleanup(func() { check(unix.Close(fd)) })
	check(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1))
	check(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	bound, err := unix.Getsockname(fd)
	check(err)
	return bound.(*unix.SockaddrInet4).Port
}

// Addr returns the address of a port reserved by [Port].
func Addr(t testing.TB) string {
	t.Helper()
	return fmt.Sprintf("127.0.0.1:%d", Port(t))
}

// Seed returns SKEP_SEED, or 1 if that is not set. Only "make soak" draws new seeds.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SKEP_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("SKEP_SEED must be a number: %v", err)
	}
	return seed
}

// Lacks ends a test that needs something this machine does not provide, such as root. It skips the
// test, unless CI is set: there, a skip would hide that the test never runs.
func Lacks(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("CI is set, but this machine lacks %s", what)
	}
	t.Skipf("needs %s", what)
}
