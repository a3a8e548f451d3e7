package encryptionnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mdlayher/genetlink"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/api/skep"
)

const (
	// startTimeout bounds the start of wireguard-go, until it accepts its configuration.
	startTimeout = 10 * time.Second
	pollInterval = 20 * time.Millisecond
	// minIPv6MTU is the MTU below which the kernel turns IPv6 off on a device.
	minIPv6MTU = 1280
)

// kernelHasWireGuard loads the module if the machine has it.
func kernelHasWireGuard() bool {
	conn, err := genetlink.Dial(nil)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	_, err = conn.GetFamily(unix.WG_GENL_NAME)
	return err == nil
}

// keepDevice makes sure that the device is up, and returns its index. That is 0 if the device cannot carry traffic.
func keepDevice(ctx context.Context, name string, plan *skep.WireGuardPlan) (int, error) {
	link, err := netlink.LinkByName(name)
	if _, isMissing := errors.AsType[netlink.LinkNotFoundError](err); isMissing {
		link, err = createDevice(ctx, name)
	}
	if err != nil {
		return 0, err
	}
	settingsErr := errors.Join(setMTU(link, plan), acceptAnySource(link))
	if link.Attrs().Flags&net.FlagUp == 0 {
		if err := netlink.LinkSetUp(link); err != nil {
			return 0, errors.Join(settingsErr, fmt.Errorf("bring the device %s up: %w", name, err))
		}
	}
	return link.Attrs().Index, settingsErr
}

func createDevice(ctx context.Context, name string) (netlink.Link, error) {
	err := netlink.LinkAdd(&netlink.Wireguard{Name: name, TxQLen: -1})
	if errors.Is(err, unix.EOPNOTSUPP) {
		if err := startUserspace(ctx, name); err != nil {
			return nil, err
		}
	} else if err != nil {
		return nil, fmt.Errorf("create the device %s: %w", name, err)
	}
	return netlink.LinkByName(name)
}

// startUserspace starts a wireguard-go in a session of its own. It exits when its device is deleted.
func startUserspace(ctx context.Context, name string) error {
	program, err := exec.LookPath("wireguard-go")
	if err != nil {
		program, err = exec.LookPath("wireguard") // its name in some releases of Debian and Ubuntu
	}
	if err != nil {
		return errors.New("the kernel has no wireguard module: install it, or run 'apt-get install wireguard-go'")
	}
	if err := endUserspace(ctx, socketOf(name)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, program, name)
	// With a log level, the background process would keep this one's output open.
	c.Env, c.Dir = append(os.Environ(), "LOG_LEVEL="), "/"
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if out, err := c.CombinedOutput(); err != nil {
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		_, reason, _ := strings.Cut(lines[len(lines)-1], "Failed to ") // without the time, so that a repeated error compares equal
		return fmt.Errorf("the kernel has no wireguard module, and wireguard-go failed to %s (%w)", reason, err)
	}
	for {
		if _, err := reachedPeers(name); err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.New("wireguard-go has started, but does not answer")
		case <-time.After(pollInterval):
		}
	}
}

// endUserspace ends an earlier wireguard-go whose device is gone, by deleting its socket. It waits for the exit, because that
// process deletes the path once more, which would end its successor.
func endUserspace(ctx context.Context, socket string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil { // no process listens
		return removeFile(socket)
	}
	defer func() { _ = conn.Close() }()
	if err := errors.Join(removeFile(socket), conn.SetReadDeadline(time.Now().Add(startTimeout))); err != nil {
		return err
	}
	_, _ = io.Copy(io.Discard, conn) // a process that hangs must not prevent the start
	return nil
}

func setMTU(link netlink.Link, plan *skep.WireGuardPlan) error {
	mtu := int(plan.GetMtu())
	if slices.Contains(familiesOf(plan), netlink.FAMILY_V6) {
		mtu = max(mtu, minIPv6MTU)
	}
	if link.Attrs().MTU == mtu {
		return nil
	}
	if err := netlink.LinkSetMTU(link, mtu); err != nil {
		return fmt.Errorf("set the MTU of %s to %d: %w", link.Attrs().Name, mtu, err)
	}
	return nil
}

// acceptAnySource lets packets arrive from peers to which the main route leads elsewhere. WireGuard itself checks the
// source. The kernel's loose filter needs an address on the device. The machine's own would hide its loss, so the device
// gets one from the loopback range, which nothing chooses.
func acceptAnySource(link netlink.Link) error {
	name := link.Attrs().Name
	address := &netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(127, 47, 89, 1), Mask: net.CIDRMask(32, 32)}, Scope: unix.RT_SCOPE_HOST}
	if err := netlink.AddrAdd(link, address); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("give %s an address: %w", name, err)
	}
	const strict, loose = "1", "2"
	setting := func(device string) string {
		value, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + device + "/rp_filter")
		return strings.TrimSpace(string(value))
	}
	if max(setting("all"), setting(name)) != strict { // the higher one counts
		return nil
	}
	return os.WriteFile("/proc/sys/net/ipv4/conf/"+name+"/rp_filter", []byte(loose), 0o644)
}

func removeDevice(name string) error {
	link, err := netlink.LinkByName(name)
	if _, isMissing := errors.AsType[netlink.LinkNotFoundError](err); isMissing {
		return nil
	}
	if err != nil {
		return err
	}
	return netlink.LinkDel(link)
}

// linkWith returns the index of the interface that has an address, or 0.
func linkWith(addr string) int {
	ip := net.ParseIP(addr)
	family := netlink.FAMILY_V4
	if ip.To4() == nil {
		family = netlink.FAMILY_V6
	}
	addresses, _ := netlink.AddrList(nil, family) // an interrupted list has most of them
	for _, a := range addresses {
		if a.IP.Equal(ip) {
			return a.LinkIndex
		}
	}
	return 0
}

func pathOf(addr string) path {
	link, err := netlink.LinkByIndex(linkWith(addr))
	if err != nil {
		return path{}
	}
	return path{name: link.Attrs().Name, driver: link.Type(), mtu: uint32(link.Attrs().MTU)}
}
