package firewallnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"skep/internal/network/nftables"
	"skep/internal/sys/vfs"
)

// oldExpiry is in the rules that release 0.13.0 and earlier have saved. It makes the kernel drop them after two minutes.
const oldExpiry = "; timeout 120s"

// kernel holds the table.
type kernel interface {
	Load(ctx context.Context, script string) error
	// List returns the table without its changing state. It fails if there is none.
	List(ctx context.Context) (string, error)
	// Delete succeeds if there is no table.
	Delete() error
}

// kernelTable implements kernel.
type kernelTable struct {
	nftables.Table
	last lastListing
}

func (k *kernelTable) List(ctx context.Context) (string, error) {
	return k.last.get(nftables.Generation, func() (string, error) { return k.Table.List(ctx) })
}

// Table is swarmd's nftables table, with the file from which it is loaded at boot. It is not safe for concurrent use.
type Table struct {
	file   string
	kernel kernel

	// script is what the table should hold, and saved what the file holds.
	script, saved string
	// listing is how the kernel showed the table after it was loaded, if this process did that.
	listing string
	// expires is set while the kernel may hold rules with oldExpiry.
	expires bool
	// absent is set while the kernel and the file are known to have no table.
	absent bool
}

// OpenTable returns the table of this network namespace, as an earlier swarmd has saved it in file. It changes nothing.
func OpenTable(file string) *Table { return openTable(file, &kernelTable{Table: tableName}) }

func openTable(file string, k kernel) *Table {
	saved, _ := os.ReadFile(file) // without it, the table waits for the leader
	script := strings.ReplaceAll(string(saved), oldExpiry, "")
	return &Table{file: file, kernel: k, script: script, saved: string(saved), expires: script != string(saved)}
}

// set makes the table and the file hold script. If the kernel rejects new rules, the table goes, because the old ones
// may lack a member.
func (t *Table) set(ctx context.Context, script string) error {
	isNew := script != t.script
	if isNew || t.listing == "" || t.needsLoad(ctx) {
		if err := t.load(ctx, script); err != nil {
			if !isNew || ctx.Err() != nil { // neither a failed repair nor a stop of swarmd may open the ports
				return err
			}
			return errors.Join(err, t.Remove())
		}
	}
	return t.save()
}

// keep restores the last rules after a flush.
func (t *Table) keep(ctx context.Context) error {
	if t.script == "" || !t.needsLoad(ctx) {
		return nil
	}
	if err := t.load(ctx, t.script); err != nil {
		return err
	}
	return t.save()
}

func (t *Table) needsLoad(ctx context.Context) bool {
	if t.expires {
		return true
	}
	listing, err := t.kernel.List(ctx)
	return err != nil || t.listing != "" && listing != t.listing
}

func (t *Table) load(ctx context.Context, script string) (err error) {
	t.absent = false
	if err := t.kernel.Load(ctx, script); err != nil {
		return err
	}
	t.script, t.expires = script, false
	t.listing, err = t.kernel.List(ctx)
	return err
}

// save removes the old file if it cannot write the new one, so that no boot loads outdated rules.
func (t *Table) save() error {
	if t.saved == t.script {
		return nil
	}
	if err := t.writeFile(); err != nil {
		return errors.Join(fmt.Errorf("the rules are in force, but not saved for the next boot: %w", err), t.removeFile())
	}
	t.saved = t.script
	return nil
}

func (t *Table) writeFile() error {
	if err := os.MkdirAll(filepath.Dir(t.file), 0o755); err != nil {
		return err
	}
	return vfs.ReplaceFile(vfs.OS(), t.file, []byte(t.script))
}

// Remove deletes the table and its file.
func (t *Table) Remove() error {
	if t.absent {
		return nil
	}
	existed := t.script != ""
	err := t.kernel.Delete()
	if err != nil && existed { // otherwise the machine may simply lack nftables
		return errors.Join(fmt.Errorf("delete the table inet %s: %w", tableName, err), t.removeFile())
	}
	t.script, t.listing = "", ""
	err = t.removeFile()
	t.absent = err == nil
	return err
}

func (t *Table) removeFile() error {
	t.saved = ""
	if err := os.Remove(t.file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
