package life

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// row is a line of a database's file.
type row struct {
	number    int
	container string
}

// parseRows ignores an unfinished last line, which a reader may see while it is being written.
func parseRows(content string) ([]row, error) {
	var rows []row
	for line := range strings.Lines(content) {
		if !strings.HasSuffix(line, "\n") {
			break
		}
		var r row
		if _, err := fmt.Sscanf(line, "%d %s\n", &r.number, &r.container); err != nil {
			return nil, fmt.Errorf("line %d is damaged: %q", len(rows)+1, line)
		}
		rows = append(rows, r)
	}
	return rows, nil
}

func readRows(path string) ([]row, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	rows, err := parseRows(string(content))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return rows, nil
}

func (n *node) rowsFile(volume string) string {
	return filepath.Join(n.Volumes(), volume, "_data", "rows")
}

// oneWriter objects if a container has written after another one had begun.
func oneWriter(rows []row) error {
	successors := map[string]row{}
	for i := 1; i < len(rows); i++ {
		previous, current := rows[i-1], rows[i]
		if previous.container == current.container {
			continue
		}
		if successor, replaced := successors[current.container]; replaced {
			return fmt.Errorf("container %s wrote row %d after container %s had written row %d",
				current.container, current.number, successor.container, successor.number)
		}
		successors[previous.container] = current
	}
	return nil
}

// missing returns the acknowledged rows that are not among rows.
func missing(acks []ack, rows []row) []ack {
	stored := map[row]bool{}
	for _, r := range rows {
		stored[r] = true
	}
	return slices.DeleteFunc(slices.Clone(acks), func(a ack) bool { return stored[row{a.row, a.writer.container}] })
}

// replacement says which rows a restore may have lost.
type replacement struct {
	// savedAt is when the last good backup began, and endedAt when the restore ended.
	savedAt, endedAt time.Time
	// successor runs on the restored data.
	successor *writer
}

func (r replacement) explains(lost ack) bool {
	saved := lost.received.Before(r.savedAt)
	onRestoredData := lost.writer == r.successor || lost.writer.since.After(r.endedAt)
	return !saved && !onRestoredData
}

func describeLoss(lost []ack) string {
	first := lost[0]
	return fmt.Sprintf("%d acknowledged rows, first row %d, which %s acknowledged at %s",
		len(lost), first.row, first.writer, first.received.UTC().Format("15:04:05.000"))
}

// checkRows requires one writer for every copy of a volume, and every acknowledged row in the current one.
func (r *round) checkRows(context.Context) error {
	errs := []error{r.swarm.checkWriters()}
	for _, db := range r.swarm.databases {
		errs = append(errs, r.checkLoss(db))
	}
	return errors.Join(errs...)
}

func (s *swarm) checkWriters() error {
	for _, n := range s.nodes {
		paths, err := filepath.Glob(n.rowsFile("*"))
		if err != nil {
			return err
		}
		for _, path := range paths {
			rows, err := readRows(path)
			if err != nil {
				return err
			}
			if err := oneWriter(rows); err != nil {
				return fmt.Errorf("two writers on one volume: %w, in %s", err, path)
			}
		}
	}
	return nil
}

// lostRows returns the acknowledged rows that the volume of the current writer lacks.
func (s *swarm) lostRows(db *database, current *writer) ([]ack, error) {
	n, err := s.nodeNamed(current.hostname)
	if err != nil {
		return nil, err
	}
	acks := db.client.acknowledged() // before the file is read, since the client goes on
	rows, err := readRows(n.rowsFile(db.volume()))
	if err != nil {
		return nil, err
	}
	return missing(acks, rows), nil
}

func (r *round) checkLoss(db *database) error {
	lost, err := r.swarm.lostRows(db, r.after[db])
	if err != nil {
		return err
	}
	restore := r.restores[db]
	if restore == nil {
		if len(lost) > 0 {
			return fmt.Errorf("%s has lost %s, without a restore", db.stack, describeLoss(lost))
		}
		return nil
	}
	// Rows were written since the last backup, unless this round has made another one.
	if len(lost) == 0 && !r.changes(db, repository) {
		return fmt.Errorf("%s is listed as restored, but its data was not replaced", db.stack)
	}
	allowed := replacement{savedAt: db.savedAt, endedAt: restore.PhaseSince, successor: r.after[db]}
	if unexplained := slices.DeleteFunc(slices.Clone(lost), allowed.explains); len(unexplained) > 0 {
		return fmt.Errorf("%s has lost %s, which its restore does not explain", db.stack, describeLoss(unexplained))
	}
	r.replaced[db] = lost
	return nil
}
