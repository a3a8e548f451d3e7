package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"time"
)

const secret = "password=hunter2;"

// echo answers with the body of the request, once that is complete.
func echo(w http.ResponseWriter, r *http.Request) {
	if body, err := io.ReadAll(r.Body); err == nil {
		_, _ = w.Write(body)
	}
}

// exchange has another peer echo a body. The URL has the secret too, so that even a request's first packet shows it.
func exchange(client *http.Client, url string, body []byte) error {
	answer, err := client.Post(url+"/echo?"+secret, "text/plain", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	echoed, err := io.ReadAll(answer.Body)
	if err != nil {
		return err
	}
	if !bytes.Equal(echoed, body) {
		return errors.New("the answer differs from the request")
	}
	return nil
}

func transfer(name string) error {
	addresses, err := net.LookupHost(name)
	if err != nil {
		return err
	}
	body := bytes.Repeat([]byte(secret), 300_000/len(secret))
	for _, address := range addresses {
		if err := exchange(&http.Client{Timeout: 5 * time.Second}, "http://"+net.JoinHostPort(address, "8080"), body); err != nil {
			return err
		}
		fmt.Println("transferred with", address)
	}
	return nil
}

// capture also reports every packet of VXLAN, whose headers are readable even if it has no payload.
func capture(device string) error {
	iface, err := net.InterfaceByName(device)
	if err != nil {
		return err
	}
	const everyProtocol = 0x0300 // ETH_P_ALL, in the byte order of the network
	socket, err := syscall.Socket(syscall.AF_PACKET, syscall.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	if err := syscall.Bind(socket, &syscall.SockaddrLinklayer{Protocol: everyProtocol, Ifindex: iface.Index}); err != nil {
		return err
	}
	fmt.Println("capturing")
	buffer := make([]byte, 1<<16)
	for {
		n, err := syscall.Read(socket, buffer)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if err != nil {
			return err
		}
		if packet := buffer[:n]; bytes.Contains(packet, []byte(secret)) {
			fmt.Println("readable secret")
		} else if isVXLAN(packet) {
			fmt.Println("readable headers")
		}
	}
}

// isVXLAN reports whether an IPv4 packet without options goes to UDP 4789, and is not a probe, whose network is 0.
func isVXLAN(packet []byte) bool {
	const protocol, port, network, end = 9, 22, 32, 35
	if len(packet) < end || packet[0] != 0x45 || packet[protocol] != syscall.IPPROTO_UDP {
		return false
	}
	return string(packet[port:port+2]) == "\x12\xb5" && string(packet[network:end]) != "\x00\x00\x00"
}

// measure prints the megabits per second, of both directions together, and the microseconds of a small request.
func measure(url string) error {
	const duration = 5 * time.Second
	client := &http.Client{Timeout: time.Minute}
	timePerExchange := func(body []byte) (time.Duration, error) {
		began, count := time.Now(), 0
		for ; time.Since(began) < duration; count++ {
			if err := exchange(client, url, body); err != nil {
				return 0, err
			}
		}
		return time.Since(began) / time.Duration(count), nil
	}
	large := make([]byte, 1<<20)
	bulk, err := timePerExchange(large)
	if err != nil {
		return err
	}
	roundTrip, err := timePerExchange(nil)
	if err != nil {
		return err
	}
	fmt.Printf("%.0f Mbit/s, round trip %d µs\n", float64(2*8*len(large))/1e6/bulk.Seconds(), roundTrip.Microseconds())
	return nil
}
