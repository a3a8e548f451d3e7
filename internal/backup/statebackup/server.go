package statebackup

import (
	"bytes"
	"io"
	"time"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/ca"
	"skep/internal/backup/backupkey"
	"skep/model"
	"skep/store"
)

// Server implements skep.v1.Backup. All fields are required.
type Server struct {
	skep.UnimplementedBackupServer
	Store    *store.Store
	Identity *ca.Identity
	// Addr is the manager's advertised address.
	Addr string
	// RaftIDs returns the IDs of the current and former raft members.
	RaftIDs func() []uint64
	Now     func() time.Time
}

// CreateBackup streams a backup. The state is immutable, so a slow client delays no writes.
func (s *Server) CreateBackup(r *skep.BackupRequest, stream grpc.ServerStreamingServer[skep.BackupChunk]) error {
	return s.Write(chunkWriter{stream}, r.GetPublicKey())
}

// Write writes a backup that is encrypted to a public key.
func (s *Server) Write(w io.Writer, publicKey string) error {
	to, err := backupkey.ParsePublic(publicKey)
	if err != nil {
		return model.Errorf(model.Invalid, "%w", err)
	}
	// Read the state first, so that it cannot contain a root rotation that the certificate missed.
	state := s.Store.Read()
	cert := s.Identity.Certificate()
	key, err := cert.Key().Reveal()
	if err != nil {
		return err
	}
	h := header{
		Created: s.Now().UTC(), Addr: s.Addr, RaftIDs: s.RaftIDs(),
		Root: string(s.Identity.Root().PEM()), Certificate: string(cert.PEM()), Key: string(key),
	}
	// Never hand out a backup that Read would reject.
	if _, err := verify(h, state, h.Created); err != nil {
		return err
	}
	return encode(w, to, h, state)
}

// chunkWriter sends each write as one message. age writes about 64 KiB at a time.
type chunkWriter struct {
	stream grpc.ServerStreamingServer[skep.BackupChunk]
}

func (w chunkWriter) Write(p []byte) (int, error) {
	if err := w.stream.Send(&skep.BackupChunk{Data: bytes.Clone(p)}); err != nil {
		return 0, err
	}
	return len(p), nil
}
