package pairingnode

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/moby/moby/api/types/system"

	"skep/internal/engine/localengine"
)

// An engine that has joined a swarm looks up its route to a manager at each start, to find its local address. Without a
// route it exits, as when the machine boots before its router. It skips that lookup if its membership file has a local
// address, which only 'docker swarm init' stores. So swarmd stores one, and from then on has to notice when it is outdated.

// storedMembership is what swarmd reads from an engine's membership file. The engine's API reports little of it.
type storedMembership struct {
	// RemoteAddr is empty if the engine has initialized its swarm. Without an AdvertiseAddr, it advertises its local address.
	LocalAddr, RemoteAddr, AdvertiseAddr, DataPathAddr string
	JoinInProgress                                     bool

	// writtenAt is when the engine wrote the file, which it does at each start. It is zero if the file is unreadable.
	writtenAt time.Time
}

func readMembership(path string) storedMembership {
	var stored storedMembership
	data, writtenAt, err := readWithTime(path)
	if err != nil || json.Unmarshal(data, &stored) != nil {
		return storedMembership{}
	}
	stored.writtenAt = writtenAt
	return stored
}

// CheckMembershipFile returns an error if the file of an engine that is in a swarm is not as swarmd expects.
func CheckMembershipFile(info system.Info) error {
	data, _, err := readWithTime(membershipFile(info))
	if err != nil {
		return err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return err
	}
	for _, name := range []string{"LocalAddr", "RemoteAddr", "AdvertiseAddr", "DataPathAddr", "JoinInProgress"} {
		if fields[name] == nil {
			return fmt.Errorf("%s has no field %s", membershipFile(info), name)
		}
	}
	return nil
}

func readWithTime(path string) ([]byte, time.Time, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, time.Time{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, time.Time{}, err
	}
	data, err := io.ReadAll(f)
	return data, info.ModTime(), err
}

// setLocalAddr changes one field of a membership file. It keeps the file's time, and leaves the file whole after a power cut.
func setLocalAddr(path, addr string) error {
	data, writtenAt, err := readWithTime(path)
	if err != nil {
		return err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return err
	}
	if fields["LocalAddr"], err = json.Marshal(addr); err != nil {
		return err
	}
	if data, err = json.Marshal(fields); err != nil {
		return err
	}
	f, err := os.OpenFile(path+".skep", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err := errors.Join(err, os.Chtimes(f.Name(), writtenAt, writtenAt), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// localAddrFor returns the local address to store for an engine, or "" if the machine has no suitable one.
func (l *Link) localAddrFor(m Membership) string {
	addr := m.dataPathAddr // the engine sends encrypted overlay traffic from its local address
	if m.stored.AdvertiseAddr == "" {
		addr = m.addr // it would otherwise advertise another one after its next start
	} else if translated := !l.Node.HasAddress(addr); translated {
		manager, _, _ := net.SplitHostPort(m.stored.RemoteAddr)
		addr = l.Node.SourceTowards(manager)
	}
	if !l.Node.HasAddress(addr) {
		return ""
	}
	return addr
}

// prepareForBoot lets the engine start without a network. It does not affect the running engine.
func (l *Link) prepareForBoot(m Membership) error {
	if m.stored.writtenAt.IsZero() || m.stored.JoinInProgress || l.lostAddress(m) != "" {
		return nil
	}
	if err := l.Node.SetAddressedStart(m.stored.writtenAt); err != nil {
		return err
	}
	if m.stored.LocalAddr != "" {
		return nil
	}
	addr := l.localAddrFor(m)
	if addr == "" {
		return nil
	}
	return setLocalAddr(m.file, addr)
}

// keepLocalAddr calls prepareForBoot, or undoes that if the managers are Docker's: swarmd then cannot join the engine
// again. It logs a failure once.
func (l *Link) keepLocalAddr(ctx context.Context, m Membership, managersPair bool) {
	var err error
	if managersPair {
		err = l.prepareForBoot(m)
	} else {
		err = forgetLocalAddr(m.file)
	}
	problem := localengine.DescribeError(err)
	if problem != "" && problem != l.localAddrProblem {
		l.Log.WarnContext(ctx, "failed to store the address with which the Docker Engine starts; retrying", slog.String("error", problem))
	}
	l.localAddrProblem = problem
}

// ForgetLocalAddr lets the engine find its address at each start again. Call it when swarmd stops looking after the engine.
func ForgetLocalAddr(ctx context.Context, e *localengine.Engine) error {
	info, err := e.Info(ctx)
	if err != nil {
		return err
	}
	return forgetLocalAddr(membershipFile(info))
}

func forgetLocalAddr(path string) error {
	stored := readMembership(path)
	storedBySwarmd := stored.RemoteAddr != "" && stored.LocalAddr != ""
	if !storedBySwarmd {
		return nil
	}
	return setLocalAddr(path, "")
}

// dataPathAddr returns the address of the overlay traffic of an engine that advertises addr, or "" if it is unknown.
func (s storedMembership) dataPathAddr(addr string) string {
	if s.writtenAt.IsZero() {
		return ""
	}
	return cmp.Or(s.DataPathAddr, addr)
}
