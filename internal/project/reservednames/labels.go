package reservednames

const (
	// ImageName is that of all placeholders. It is in a reserved domain, so that no tool looks for it in a registry.
	ImageName = "skep.invalid/placeholder:latest"
	// ProjectLabel marks a placeholder, and holds the name of its project.
	ProjectLabel = "skep.placeholder-of"
)

// RemoveCommand removes the placeholders of a machine whose swarmd no longer keeps them.
const RemoveCommand = "docker container prune --force --filter label=" + ProjectLabel
