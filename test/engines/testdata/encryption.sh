# Usage: encryption.sh STEP [HOST]: what the scripts about encryption do on a host. Its service web runs on every host.
set -e
case $1 in
harden) # strict reverse path filters, and a path that drops fragments
  on-$2 sysctl -qw net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.default.rp_filter=1
  on-$2 nft 'table netdev path { chain in { type filter hook ingress device eth0 priority 0; ip frag-off & 0x3fff != 0 drop; }; }' ;;
block) on-$2 nft 'table inet provider { chain in { type filter hook input priority -20; udp dport 4242 drop; }; }' ;;
unblock) on-$2 nft delete table inet provider ;;
capture) exec on-$2 peer capture eth0 >>captured ;;
transfer) docker-$2 exec "$(docker-$2 ps -q -f name=web | head -1)" /peer transfer web ;;
device) on-$2 ip -oneline link show | grep -o 'skep[0-9a-f]*' ;;
remove-device) on-$2 ip link delete "$(sh "$0" device $2)" ;;
remove-rules) while on-$2 ip rule delete pref 100 2>/dev/null; do :; done ;;
esac
