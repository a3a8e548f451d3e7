package hostnet

import "context"

// LoadScript runs an nft script in this network namespace, for a table that another package keeps.
func LoadScript(ctx context.Context, script string) error { return nftables{}.load(ctx, script) }
