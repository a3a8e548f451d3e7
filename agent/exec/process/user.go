package process

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

// taskUser is the user that a task runs as.
type taskUser struct {
	// account is nil if the task runs as the agent's user.
	account *account
	name    string
	home    string
}

// lookupTaskUser resolves "user" or "user:group", each a name or number. Switching to another user
// requires root.
func lookupTaskUser(text string) (taskUser, error) {
	if text == "" {
		return taskUser{}, nil
	}
	name, group, grouped := strings.Cut(text, ":")
	found, err := findUser(name)
	if err != nil {
		return taskUser{}, err
	}
	p := taskUser{account: &account{}}
	if found == nil {
		if !grouped {
			return taskUser{}, fmt.Errorf("user %s has no passwd entry on this node, so its group is unknown; name a group too, as in %s:%s", name, name, name)
		}
		if p.account.UID, err = parseID(name); err != nil {
			return taskUser{}, err
		}
	} else {
		p.name, p.home = found.Username, found.HomeDir
		if p.account.UID, err = parseID(found.Uid); err != nil {
			return taskUser{}, err
		}
		if p.account.GID, err = parseID(found.Gid); err != nil {
			return taskUser{}, err
		}
		if p.account.Groups, err = groupsOf(found); err != nil {
			return taskUser{}, err
		}
	}
	if grouped {
		if p.account.GID, err = findGroup(group); err != nil {
			return taskUser{}, err
		}
		p.account.Groups = []uint32{p.account.GID}
	}
	own := int(p.account.UID) == os.Geteuid() && int(p.account.GID) == os.Getegid()
	if own {
		p.account = nil
	} else if os.Geteuid() != 0 {
		return taskUser{}, fmt.Errorf("cannot run as %s: swarmd on this node does not run as root; leave the user out, or run swarmd as root", text)
	}
	return p, nil
}

// findUser returns nil for a numeric ID without a passwd entry.
func findUser(text string) (*user.User, error) {
	found, err := user.Lookup(text)
	if err == nil {
		return found, nil
	}
	if _, parsed := parseID(text); parsed != nil {
		return nil, fmt.Errorf("no user %q on this node; create it, or name another", text)
	}
	found, err = user.LookupId(text)
	if missing := user.UnknownUserIdError(0); errors.As(err, &missing) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look up user %s: %w", text, err)
	}
	return found, nil
}

func findGroup(text string) (uint32, error) {
	if found, err := user.LookupGroup(text); err == nil {
		return parseID(found.Gid)
	}
	gid, err := parseID(text)
	if err != nil {
		return 0, fmt.Errorf("no group %q on this node; create it, or name another", text)
	}
	return gid, nil
}

func groupsOf(u *user.User) ([]uint32, error) {
	ids, err := u.GroupIds()
	if err != nil {
		return nil, fmt.Errorf("look up the groups of user %s: %w", u.Username, err)
	}
	groups := make([]uint32, 0, len(ids))
	for _, id := range ids {
		gid, err := parseID(id)
		if err != nil {
			return nil, err
		}
		groups = append(groups, gid)
	}
	slices.Sort(groups)
	return groups, nil
}

func parseID(text string) (uint32, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	return uint32(n), err
}

// chown makes the user the owner of path.
func (u taskUser) chown(path string) error {
	if u.account == nil {
		return nil
	}
	return os.Lchown(path, int(u.account.UID), int(u.account.GID))
}
