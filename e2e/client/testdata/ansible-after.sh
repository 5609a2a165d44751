# shellcheck shell=bash
on() { vzctl-cluster list -a -H -o name "$@" | xargs; }
[[ $(on --tag shop --node n3) == 'web1 web2 db1' && $(on --tag web) == 'web1 web2' && -z $(on --tag old) ]]
[[ $(cd backups && echo *) == 'db1.tar.zst web1.tar.zst web2.tar.zst' ]]
for inventory in hosts.yml vzcluster.sh; do
	ansible -i $inventory 'tag_web:&node_n3' -u root -m raw -a "echo {{ vzcluster_ctid }} >/$inventory"
	for name in web1 web2; do
		[[ $(vzctl-cluster exec $name cat /$inventory) == $(vzctl-cluster list -1 $name) ]]
	done
	vzctl-cluster exec db1 test ! -e /$inventory
done
for name in web1 web2 db1; do vzctl-cluster destroy $name --force; done
vzctl-cluster template remove debian-13
vzctl-cluster network default --clear
vzctl-cluster network remove main
