// Package gossipwire holds the facts about the engines' gossip that both the seed and the network
// probes need: its port, the order of its keys, and the form of an encrypted packet.
package gossipwire
