package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
)

// restartWorkers is the master of a server such as Puma. It holds the socket, but no worker gets as far as accepting from it.
func restartWorkers(bootTime string) error {
	listener, err := net.Listen("tcp", ":8080")
	if err != nil {
		return err
	}
	defer listener.Close()
	for {
		if err := computeInChild(bootTime); err != nil {
			return err
		}
		fmt.Println("worker exited: uninitialized constant Prodcut")
	}
}

// computeInChild waits for a new process that uses the CPU for a time.
func computeInChild(duration string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return exec.Command(self, "compute", duration).Run()
}
