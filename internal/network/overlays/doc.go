// Package overlays looks after the engine's overlay networks. Its [Maintainer] keeps idle connections through their load
// balancers open, and starts the standalone containers that the engine could not attach.
package overlays
