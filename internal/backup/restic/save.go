package restic

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"skep/api/skep"
)

// Saved is a snapshot that has yet to be committed.
type Saved struct {
	ID    string `json:"snapshot_id"`
	Bytes uint64 `json:"total_bytes_processed"`
	Files uint64 `json:"total_files_processed"`
	// AddedBytes is how much was uploaded, before compression.
	AddedBytes uint64 `json:"data_added"`
	// AwaitedStorage is set if restic has spent most of its time waiting for uploads, rather than reading. It is known
	// only while tasks are waiting, and then also if there is no snapshot.
	AwaitedStorage bool `json:"-"`
}

// summaryReader finds the summary in the output of a backup.
type summaryReader struct {
	lineSplitter
	saved  Saved
	status statusLog
}

func (s *summaryReader) Write(p []byte) (int, error) {
	s.split(p, func(line []byte) {
		if start := bytes.Index(line, []byte(`{"message_type":"summary"`)); start >= 0 {
			_ = json.Unmarshal(line[start:], &s.saved) // the caller notices a missing ID
		}
		s.status.add(line)
	})
	return len(p), nil
}

func (r Repository) backup(ctx context.Context, of Subject, c call) (Saved, error) {
	var summary summaryReader
	c.args, c.stdout = slices.Concat([]string{"backup", "--json", "--quiet"}, of.flags(), c.args), &summary
	err := r.run(ctx, c)
	summary.saved.AwaitedStorage = summary.status.mostlyWaited()
	if err == nil && summary.saved.ID == "" {
		err = errors.New("restic reported no snapshot")
	}
	return summary.saved, err
}

// Save makes a snapshot of a file or a directory, whose path must be free of links. There is also a snapshot
// after ErrVanished and ErrUnreadable.
//
// after, if set, is the snapshot that was just made of the same data. Tasks are then taken to be waiting.
func (r Repository) Save(ctx context.Context, of Subject, path, after string) (saved Saved, err error) {
	// A relative path keeps the directories above out of the snapshot, and the owner and mode of its root in.
	c := call{args: []string{"./" + filepath.Base(path)}, dir: filepath.Dir(path), confine: path}
	if after != "" {
		c.urgent, c.reportsStatus = true, true
		c.args = append(c.args, "--parent", after)
	}
	err = r.whenUnlocked(ctx, func() error {
		saved, err = r.backup(ctx, of, c)
		if errors.Is(err, errStoredAgain) { // only a second pass tells whether there were other errors
			c.args = append(c.args, "--parent", saved.ID)
			saved, err = r.backup(ctx, of, c)
		}
		return err
	})
	return saved, err
}

// SaveStream makes a snapshot with one file, which holds what produce writes. produce may be called again.
func (r Repository) SaveStream(
	ctx context.Context, of Subject, file string, produce func(context.Context, io.Writer) error,
) (saved Saved, err error) {
	err = r.whenUnlocked(ctx, func() error {
		in, out, err := os.Pipe()
		if err != nil {
			return err
		}
		producing, stop := context.WithCancel(ctx)
		defer stop()
		produced, input := make(chan error, 1), &feed{Writer: out}
		go func() {
			defer out.Close()
			produced <- produce(producing, input)
			input.offering.Store(true)
		}()
		saved, err = r.backup(ctx, of, call{args: []string{"--stdin", "--stdin-filename", file}, stdin: in, awaitsInput: input.empty})
		select {
		case failure := <-produced: // it ended first, so its failure is the cause of restic's
			if failure != nil {
				err = failure
			}
			return errors.Join(in.Close(), err)
		default:
			stop()
			_ = in.Close() // this fails the writes of produce
			failure := <-produced
			if err != nil {
				return err
			}
			return failure
		}
	})
	return saved, err
}

// SaveState makes a whole snapshot of the state that write produces, and returns its size.
func (r Repository) SaveState(ctx context.Context, of Subject, write func(io.Writer) error) (uint64, error) {
	tags := of.tags(wholeTag, methodTag+methodNames[skep.BackupMethod_BACKUP_METHOD_STATE])
	return r.saveComplete(ctx, of.DataID, tags, StateFile, write)
}

// saveComplete makes a snapshot with one file, and returns its size. The file is complete in memory before restic
// starts, so the snapshot needs no commit.
func (r Repository) saveComplete(ctx context.Context, host string, tags []string, file string, write func(io.Writer) error) (uint64, error) {
	in, _, err := memoryFile("")
	if err != nil {
		return 0, err
	}
	defer in.Close()
	if err := write(in); err != nil {
		return 0, err
	}
	size, err := in.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0, err
	}
	args := []string{"backup", "--quiet", "--stdin", "--stdin-filename", file, "--host", host}
	for _, tag := range tags {
		args = append(args, "--tag", tag)
	}
	return uint64(size), r.whenUnlocked(ctx, func() error {
		if _, err := in.Seek(0, io.SeekStart); err != nil {
			return err
		}
		return r.run(ctx, call{args: args, stdin: in})
	})
}
