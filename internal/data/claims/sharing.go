package claims

import "slices"

// Sharing returns the users of some data, and those that share other data with them, directly or through others. The
// nearest come first. uses names the data of a user, and so decides what counts as shared.
func Sharing[User any](users []User, uses func(User) []string, data ...string) []User {
	usersOf := map[string][]int{}
	for i, user := range users {
		for _, name := range uses(user) {
			usersOf[name] = append(usersOf[name], i)
		}
	}
	var group []User
	found := make([]bool, len(users))
	for queue := slices.Clone(data); len(queue) > 0; queue = queue[1:] {
		for _, i := range usersOf[queue[0]] {
			if !found[i] {
				found[i] = true
				group = append(group, users[i])
				queue = append(queue, uses(users[i])...)
			}
		}
		delete(usersOf, queue[0])
	}
	return group
}
