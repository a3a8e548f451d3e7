package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// selinuxLabel is given to every new file on some hosts, and cannot be removed.
const selinuxLabel = "security.selinux"

// inode is a handle to a file of any type. It keeps referring to that file when its name is given to another.
type inode struct {
	fd   int
	stat unix.Stat_t
}

// openInode does not follow a link, and has no effect on a device or a pipe.
func openInode(dir int, name string) (*inode, error) {
	fd, err := unix.Openat(dir, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	n := &inode{fd: fd}
	if err := unix.Fstat(fd, &n.stat); err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

func (n *inode) close() { _ = unix.Close(n.fd) }

func (n *inode) is(fileType uint32) bool { return n.stat.Mode&unix.S_IFMT == fileType }

// path is for the system calls that take no handle. For a symbolic link, it leads to the link itself.
func (n *inode) path() string { return "/proc/self/fd/" + strconv.Itoa(n.fd) }

// open opens a directory or a regular file without changing its access time.
func (n *inode) open(flags int) (*os.File, error) {
	fd, err := unix.Open(n.path(), flags|unix.O_NOATIME|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "the file"), nil
}

// syncFileSystem writes out the file system of a directory.
func (n *inode) syncFileSystem() error {
	dir, err := n.open(unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.Syncfs(int(dir.Fd()))
}

// metadata returns an entry without a name and a file.
func (n *inode) metadata() (*skep.CopyEntry, error) {
	e := &skep.CopyEntry{
		Mode: n.stat.Mode, Uid: n.stat.Uid, Gid: n.stat.Gid,
		Accessed: timestampOf(n.stat.Atim), Modified: timestampOf(n.stat.Mtim),
	}
	var err error
	switch {
	case n.is(unix.S_IFCHR), n.is(unix.S_IFBLK):
		e.Rdev = uint64(n.stat.Rdev) //nolint:unconvert // it has 32 bits on some platforms
	case n.is(unix.S_IFLNK):
		target := make([]byte, unix.PathMax)
		length, err := unix.Readlinkat(n.fd, "", target)
		if err != nil {
			return nil, err
		}
		e.Target = bytes.Clone(target[:length])
	}
	e.Attributes, err = n.attributes()
	return e, err
}

func (n *inode) attributes() ([]*skep.CopyAttribute, error) {
	list, err := sized(func(buffer []byte) (int, error) { return unix.Listxattr(n.path(), buffer) })
	if errors.Is(err, unix.ENOTSUP) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list the extended attributes: %w", err)
	}
	var attributes []*skep.CopyAttribute
	for name := range bytes.FieldsFuncSeq(list, func(r rune) bool { return r == 0 }) {
		if ofFileSystem(name) {
			continue
		}
		value, err := sized(func(buffer []byte) (int, error) { return unix.Getxattr(n.path(), string(name), buffer) })
		if err != nil {
			return nil, fmt.Errorf("read the extended attribute %q: %w", name, err)
		}
		attributes = append(attributes, &skep.CopyAttribute{Name: name, Value: value})
	}
	slices.SortFunc(attributes, func(a, b *skep.CopyAttribute) int { return bytes.Compare(a.Name, b.Name) })
	return attributes, nil
}

// ofFileSystem reports whether an attribute belongs to one type of file system: XFS lists each ACL a second time in
// its own format, and Btrfs lists its storage settings. Another type would refuse or lack them.
func ofFileSystem(name []byte) bool {
	return bytes.HasPrefix(name, []byte("trusted.SGI_ACL_")) || bytes.HasPrefix(name, []byte("btrfs."))
}

// sized makes a system call that returns the size of its result if it is given no buffer.
func sized(call func([]byte) (int, error)) ([]byte, error) {
	size, err := call(nil)
	if err != nil || size == 0 {
		return nil, err
	}
	buffer := make([]byte, size)
	if size, err = call(buffer); err != nil {
		return nil, err
	}
	return buffer[:size], nil
}

// setMetadata gives n the metadata of e, and verifies it.
func (n *inode) setMetadata(e *skep.CopyEntry) error {
	// A change of owner clears the setuid bit and the capabilities, so it comes first.
	if err := unix.Fchownat(n.fd, "", int(e.Uid), int(e.Gid), unix.AT_EMPTY_PATH); err != nil {
		return fmt.Errorf("set the owner: %w", err)
	}
	if err := n.setAttributes(e.Attributes); err != nil {
		return err
	}
	if !n.is(unix.S_IFLNK) {
		if err := unix.Chmod(n.path(), e.Mode&^unix.S_IFMT); err != nil {
			return fmt.Errorf("set the mode: %w", err)
		}
	}
	if err := n.setTimes(e.Accessed, e.Modified); err != nil {
		return fmt.Errorf("set the times: %w", err)
	}
	if err := unix.Fstat(n.fd, &n.stat); err != nil {
		return err
	}
	got, err := n.metadata()
	if err != nil {
		return err
	}
	got.Name, got.File = e.Name, e.File
	got.Attributes = slices.DeleteFunc(got.Attributes, func(a *skep.CopyAttribute) bool {
		return string(a.Name) == selinuxLabel && !hasAttribute(e.Attributes, a.Name)
	})
	if !proto.Equal(got, e) || (n.is(unix.S_IFREG) && n.stat.Size != e.GetFile().GetSize()) {
		return errors.New("the file system did not keep its size, owner, mode, times or extended attributes")
	}
	return nil
}

func (n *inode) setAttributes(wanted []*skep.CopyAttribute) error {
	present, err := n.attributes()
	if err != nil {
		return err
	}
	for _, a := range present { // such as an inherited ACL
		if string(a.Name) != selinuxLabel && !hasAttribute(wanted, a.Name) {
			if err := unix.Removexattr(n.path(), string(a.Name)); err != nil {
				return fmt.Errorf("remove the extended attribute %q: %w", a.Name, err)
			}
		}
	}
	for _, a := range wanted {
		if err := unix.Setxattr(n.path(), string(a.Name), a.Value, 0); err != nil {
			return fmt.Errorf("set the extended attribute %q: %w", a.Name, err)
		}
	}
	return nil
}

func hasAttribute(attributes []*skep.CopyAttribute, name []byte) bool {
	return slices.ContainsFunc(attributes, func(a *skep.CopyAttribute) bool { return bytes.Equal(a.Name, name) })
}

func (n *inode) setTimes(accessed, modified *timestamppb.Timestamp) error {
	times := make([]unix.Timespec, 2)
	for i, t := range []*timestamppb.Timestamp{accessed, modified} {
		var err error
		if times[i], err = unix.TimeToTimespec(t.AsTime()); err != nil {
			return err
		}
	}
	return unix.UtimesNanoAt(unix.AT_FDCWD, n.path(), times, 0)
}

func timestampOf(t unix.Timespec) *timestamppb.Timestamp {
	seconds, nanos := t.Unix()
	return &timestamppb.Timestamp{Seconds: seconds, Nanos: int32(nanos)}
}
