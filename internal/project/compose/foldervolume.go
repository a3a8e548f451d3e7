package compose

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// This file names the volumes that stand for a project's folders.

// The name of a folder's volume says whether files lie over it, because only the name outlasts "stack rm".
const (
	plainVolumePrefix   = "folder."
	coveredVolumePrefix = "files."
)

// maxVolumeName is the longest name of a directory, which an engine creates for each volume.
const maxVolumeName = 255

// folderKey turns a clean relative path into a part of a name, in which a dot always stands for a slash.
func folderKey(path string) string {
	parts := strings.Split(path, "/")
	for i, part := range parts {
		if plain := strings.ReplaceAll(notInName.ReplaceAllString(part, "-"), ".", "-"); plain != part {
			sum := sha256.Sum256([]byte(part))
			parts[i] = fmt.Sprintf("%s-%x", strings.Trim(plain, "-"), sum[:4])
		}
	}
	return strings.Join(parts, ".")
}

func keyOfVolume(stack, name string) string {
	_, key, _ := strings.Cut(strings.TrimPrefix(name, stack+"_"), ".")
	return key
}

// keyContains reports whether the folder with the key outer contains another. The project's folder and its parents
// count as containing all others.
func keyContains(outer, inner string) bool {
	return outer != inner && (strings.HasPrefix(inner, outer+".") || outer == folderKey(".") || strings.HasSuffix(outer, folderKey("..")))
}

// IsFolderVolume reports whether a volume of a stack stands for one of its project's folders.
func IsFolderVolume(stack, name string) bool {
	return strings.HasPrefix(name, stack+"_"+plainVolumePrefix) || strings.HasPrefix(name, stack+"_"+coveredVolumePrefix)
}

// IsInnerFolder reports whether the volume inner stands for a folder inside that of the volume outer.
func IsInnerFolder(stack, inner, outer string) bool {
	return IsFolderVolume(stack, inner) && IsFolderVolume(stack, outer) && keyContains(keyOfVolume(stack, outer), keyOfVolume(stack, inner))
}

// OverlapsFolder reports whether a volume stands for a clean path relative to the project's folder, for a folder
// inside it, or for one that contains it.
func OverlapsFolder(stack, volume, path string) bool {
	own, other := keyOfVolume(stack, volume), folderKey(path)
	return IsFolderVolume(stack, volume) && (own == other || keyContains(own, other) || keyContains(other, own))
}
