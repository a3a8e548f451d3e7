package converge

import (
	"regexp"

	"github.com/distribution/reference"

	"skep/internal/state"
)

// lacksLogin matches what registries and engines say about a private image. Older engines only say that it is missing.
var lacksLogin = regexp.MustCompile(`(?i)no such image|access denied|denied:|unauthorized|authorization failed|forbidden|basic (auth )?credential`)

// LoginAdvice says how to give the swarm a login, if the lack of one can explain a failure to get an image. Otherwise it is "".
func LoginAdvice(image, failure string) string {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil || state.IsShipped(image) || !lacksLogin.MatchString(failure) {
		return ""
	}
	return "If the image is private, run 'swarmctl registry login " + reference.Domain(name) +
		" --username USER --password-stdin': 'docker login' alone does not reach the swarm."
}
