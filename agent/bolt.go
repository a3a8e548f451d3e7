package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"google.golang.org/protobuf/proto"

	"skep/api"
)

// Bolt is a Storage backed by a bbolt file. Each task has a bucket v1/tasks/ID with the keys
// "data", "status" and, while the task is assigned, "assigned".
type Bolt struct {
	db *bbolt.DB
}

// OpenBolt opens the database, creating it and its directory if needed. It fails if another
// process has it open.
func OpenBolt(path string) (*Bolt, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("create task database directory: %w", err)
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{
		Timeout:        time.Second,
		NoFreelistSync: true, // rebuilt at open; the file is small
		FreelistType:   bbolt.FreelistMapType,
	})
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, fmt.Errorf("open task database: %s is in use by another process; stop that process or choose another state directory", path)
	case err != nil:
		return nil, fmt.Errorf("open task database %s: %w; if the file is damaged, move it away, which restarts this node's tasks", path, err)
	}
	return &Bolt{db: db}, nil
}

// Close closes the file.
func (b *Bolt) Close() error { return b.db.Close() }

// These names are the on-disk format and match SwarmKit's tasks.db. They must not change.
func rootBucket() []byte  { return []byte("v1") }
func tasksBucket() []byte { return []byte("tasks") }
func dataKey() []byte     { return []byte("data") }
func statusKey() []byte   { return []byte("status") }
func assignedKey() []byte { return []byte("assigned") }

// Load returns the records in order of their IDs.
func (b *Bolt) Load() ([]Record, error) {
	var records []Record
	err := b.db.View(func(tx *bbolt.Tx) error {
		root := tx.Bucket(rootBucket())
		if root == nil || root.Bucket(tasksBucket()) == nil {
			return nil
		}
		tasks := root.Bucket(tasksBucket())
		return tasks.ForEachBucket(func(id []byte) error {
			bucket := tasks.Bucket(id)
			record := Record{ID: string(id), Gone: bucket.Get(assignedKey()) == nil}
			if data := bucket.Get(dataKey()); data != nil {
				record.Task = &api.Task{}
				if err := proto.Unmarshal(data, record.Task); err != nil {
					return fmt.Errorf("task %s: %w", id, err)
				}
			}
			if data := bucket.Get(statusKey()); data != nil {
				record.Status = &api.TaskStatus{}
				if err := proto.Unmarshal(data, record.Status); err != nil {
					return fmt.Errorf("status of task %s: %w", id, err)
				}
			}
			records = append(records, record)
			return nil
		})
	})
	if err != nil {
		return nil, fmt.Errorf("read task database %s: %w", b.db.Path(), err)
	}
	return records, nil
}

// Write implements Storage with a single transaction.
func (b *Bolt) Write(changed []Record, deleted []string) error {
	err := b.db.Update(func(tx *bbolt.Tx) error {
		root, err := tx.CreateBucketIfNotExists(rootBucket())
		if err != nil {
			return err
		}
		tasks, err := root.CreateBucketIfNotExists(tasksBucket())
		if err != nil {
			return err
		}
		for _, record := range changed {
			if err := record.write(tasks); err != nil {
				return fmt.Errorf("task %s: %w", record.ID, err)
			}
		}
		for _, id := range deleted {
			if err := tasks.DeleteBucket([]byte(id)); err != nil && !errors.Is(err, bolterrors.ErrBucketNotFound) {
				return fmt.Errorf("task %s: %w", id, err)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("write task database %s: %w", b.db.Path(), err)
	}
	return nil
}

func (r Record) write(tasks *bbolt.Bucket) error {
	bucket, err := tasks.CreateBucketIfNotExists([]byte(r.ID))
	if err != nil {
		return err
	}
	if r.Task != nil {
		if err := put(bucket, dataKey(), r.Task); err != nil {
			return err
		}
	}
	if r.Status != nil {
		if err := put(bucket, statusKey(), r.Status); err != nil {
			return err
		}
	}
	if r.Gone {
		return bucket.Delete(assignedKey())
	}
	return bucket.Put(assignedKey(), []byte{1})
}

func put(bucket *bbolt.Bucket, key []byte, m proto.Message) error {
	data, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	return bucket.Put(key, data)
}
