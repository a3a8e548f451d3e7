package compose

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// This file replaces volumes_from with the mounts that it stands for.

// ownedMount is an entry of volumes, in the long syntax.
type ownedMount struct {
	settings mapping
	// section and owner name the service or job that has the entry.
	section, owner string
	// readOnly is set if the mode in volumes_from restricts it.
	readOnly bool
	// isPrivate is set if no other container gets the mount, so an anonymous volume needs no name.
	isPrivate bool
}

// mountsByTarget holds the mounts of a container.
type mountsByTarget map[string]ownedMount

const imageVolumesNote = "A VOLUME of an image is shared only if the files mount a named volume there."

func replaceVolumesFrom(r *replacement, service string) (string, error) {
	shared, err := r.mountsFrom(r.merged(service), map[string]bool{service: true})
	if err != nil {
		return "", err
	}
	for target := range ownMounts("services", service, r.merged(service)) {
		delete(shared, target)
	}
	settings := r.section("services", service)
	settings["volumes_from"] = reset()
	if err := r.addMounts(service, shared); err != nil {
		return "", err
	}
	// volumes_from has implied this order, in which the image of the other service fills a new volume.
	for _, entry := range list(r.merged(service)["volumes_from"]) {
		other, _ := r.parseVolumesFrom(text(entry))
		d, isDeclared := r.written[service].DependsOn[other]
		r.section("services", service, "depends_on")[other] = dependencyEntry(cmp.Or(Condition(d.Condition), Started), d.Required || !isDeclared)
	}
	r.notef(imageVolumesNote)
	return "these mounts", nil
}

// parseVolumesFrom parses [container:]NAME[:MODE]. The service is "" if the project has no such container.
func (t *translator) parseVolumesFrom(entry string) (service string, readOnly bool) {
	entry, isContainer := strings.CutPrefix(entry, "container:")
	service, mode, _ := strings.Cut(entry, ":")
	if isContainer {
		service = withContainerName(t.written, service)
	}
	return service, mode == "ro"
}

func ownMounts(section, owner string, settings mapping) mountsByTarget {
	own := mountsByTarget{}
	for _, item := range list(settings["volumes"]) {
		if m, ok := item.(mapping); ok {
			own[text(m["target"])] = ownedMount{settings: m, section: section, owner: owner}
		}
	}
	return own
}

// mountsFrom returns the mounts that the volumes_from in settings provides. borrowers holds the services that lead there.
func (r *replacement) mountsFrom(settings mapping, borrowers map[string]bool) (mountsByTarget, error) {
	all := mountsByTarget{}
	for _, entry := range list(settings["volumes_from"]) {
		other, readOnly := r.parseVolumesFrom(text(entry))
		if r.merged(other) == nil {
			return nil, fmt.Errorf("%.80q is no service of this project, so its mounts are unknown", text(entry))
		}
		if borrowers[other] {
			return nil, fmt.Errorf("the volumes of %s come from itself", other)
		}
		borrowers[other] = true
		shared, err := r.sharedMounts(other, borrowers)
		delete(borrowers, other)
		if err != nil {
			return nil, err
		}
		if len(shared) == 0 {
			return nil, fmt.Errorf("the files give %s no volumes: for each VOLUME of its image, mount a named volume in both services", other)
		}
		for target, m := range shared {
			m.readOnly = m.readOnly || readOnly
			all[target] = m
		}
	}
	return all, nil
}

// sharedMounts returns the volumes and folders of a service.
func (r *replacement) sharedMounts(service string, borrowers map[string]bool) (mountsByTarget, error) {
	if known, isKnown := r.shared[service]; isKnown {
		return maps.Clone(known), nil
	}
	all, err := r.mountsFrom(r.merged(service), borrowers)
	if err != nil {
		return nil, err
	}
	maps.Copy(all, ownMounts("services", service, r.merged(service)))
	maps.DeleteFunc(all, func(_ string, m ownedMount) bool { return m.settings["type"] == "tmpfs" })
	r.shared[service] = all
	return maps.Clone(all), nil
}

// addMounts gives a service of the document its volumes.
func (r *replacement) addMounts(name string, all mountsByTarget) error {
	for _, target := range sortedKeys(all) {
		m := all[target]
		settings := maps.Clone(m.settings)
		q := r.quoterOf(m.section, m.owner)
		isAnonymous := settings["type"] == "volume" && text(settings["source"]) == ""
		if isAnonymous && !m.isPrivate {
			if path.Base(target) == "node_modules" {
				return fmt.Errorf("%.200s of %s would need a named volume, which no new image renews", target, m.owner)
			}
			settings["source"] = r.nameVolume(m.owner, target)
			r.notef("%s replaces an anonymous volume of %s. All replicas share it, and no build renews it.", settings["source"], m.owner)
			r.notef(`If %s is deployed, first follow "Naming an image volume" in docs/reference/compose.md.`, m.owner)
			r.addMount(r.section("services", m.owner), quoteMount(q, settings))
		}
		if m.readOnly {
			settings["read_only"] = true
		}
		if settings["type"] == "bind" && !m.isPrivate { // unlike a volume, a folder keeps no services together
			r.addConstraints(name, m.owner)
		}
		r.addMount(r.section("services", name), quoteMount(q, settings))
	}
	return nil
}

// addConstraints gives a service of the document the placement constraints of a service of the files.
func (r *replacement) addConstraints(name, from string) {
	constraintsOf := func(service mapping) []any { return list(child(child(service, "deploy"), "placement")["constraints"]) }
	for _, constraint := range constraintsOf(r.merged(from)) {
		quoted, added := r.quoterOf("services", from).restore("constraints", constraint), constraintsOf(r.section("services", name))
		isPresent := slices.Contains(added, quoted) || slices.Contains(constraintsOf(r.merged(name)), constraint)
		if !isPresent {
			r.section("services", name, "deploy", "placement")["constraints"] = append(added, quoted)
		}
	}
}

func (r *replacement) addMount(service mapping, entry any) {
	isPresent := slices.ContainsFunc(list(service["volumes"]), func(other any) bool { return text(other) == text(entry) })
	if !isPresent {
		service["volumes"] = append(list(service["volumes"]), entry)
	}
}

// nameVolume declares a volume that replaces an anonymous one. Every replacement chooses the same name for it.
func (r *replacement) nameVolume(owner, target string) string {
	name := owner + notInName.ReplaceAllString(target, "-")
	for {
		if _, isDeclared := child(r.model, "volumes")[name]; !isDeclared {
			r.section("volumes", name)
			return name
		}
		name += "-shared"
	}
}

// quoteMount returns an entry of volumes, in the short syntax if that says the same.
func quoteMount(q quoter, settings mapping) any {
	source := text(settings["source"])
	isPlainBind := len(child(settings, "bind")) == 1 && text(child(settings, "bind")["create_host_path"]) == "true"
	isPlainVolume := settings["type"] == "volume" && len(child(settings, "volume")) == 0
	hasShortForm := (isPlainBind || isPlainVolume) && len(source) > 1 && !strings.Contains(source, ":")
	if !hasShortForm {
		return q.quote("volumes", settings)
	}
	if isPlainBind && !strings.ContainsAny(source[:1], "./~") { // compose-go has cleaned the path of an included file
		source = "./" + source
	}
	short := text(q.restore("volumes", source+":"+text(settings["target"])))
	if settings["read_only"] != true {
		return short
	}
	if written := q.written[namedValue{"volumes", source + ":" + text(settings["target"]) + ":ro"}]; written != "" {
		return written
	}
	return short + ":ro"
}
