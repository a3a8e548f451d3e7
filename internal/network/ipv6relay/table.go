package ipv6relay

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"skep/internal/network/nftables"
)

const (
	tableName = "swarmd_relay"
	// reloadInterval is the pause after a script has failed to load.
	reloadInterval = 10 * time.Second
	// deleteScript also succeeds if there is no table.
	deleteScript = "table ip6 " + tableName + "\ndelete table ip6 " + tableName + "\n"
)

// table is the relay's nftables table in this network namespace.
type table struct {
	// script is the last script passed to set, and problem says why the kernel has refused that script.
	script  string
	problem error
	// identity is the result of tableIdentity after the last load.
	identity string
	loadedAt time.Time
}

// set loads script, unless the kernel still has it. It loads fallback if the kernel refuses script, as one without
// transparent proxies does.
func (t *table) set(ctx context.Context, script, fallback string) error {
	if script == "" {
		return t.remove(ctx)
	}
	isInForce := script == t.script && t.identity == tableIdentity()
	if isInForce && t.problem == nil {
		return nil
	}
	if isInForce && time.Since(t.loadedAt) < reloadInterval {
		return t.problem
	}
	t.script, t.problem, t.loadedAt = script, nil, time.Now()
	if err := nftables.Table(tableName).Load(ctx, script); err != nil {
		t.problem = fmt.Errorf("load the table ip6 %s: %w", tableName, err)
		_ = nftables.Table(tableName).Load(ctx, cmp.Or(fallback, deleteScript)) // the first error says more
	}
	t.identity = tableIdentity()
	return t.problem
}

func (t *table) remove(ctx context.Context) error {
	*t = table{}
	if tableIdentity() == "" {
		return nil
	}
	return nftables.Table(tableName).Load(ctx, deleteScript)
}

// tableIdentity changes whenever a program replaces the table, and is "" if there is none. It asks the kernel itself,
// which costs far less than running nft.
func tableIdentity() string {
	header := []byte{unix.NFPROTO_IPV6, unix.NFNETLINK_V0, 0, 0}
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETTABLE, 0)
	request.AddRawData(append(header, nl.NewRtAttr(unix.NFTA_TABLE_NAME, nl.ZeroTerminated(tableName)).Serialize()...))
	replies, err := request.Execute(unix.NETLINK_NETFILTER, 0)
	if err != nil || len(replies) == 0 {
		return ""
	}
	return string(replies[0][len(header):]) // the header counts the changes to all tables
}
