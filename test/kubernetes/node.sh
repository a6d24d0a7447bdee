#!/usr/bin/env bash
# Starts Kubernetes and Apache Kafka, and runs a command against them. run.sh starts it as process 1
# of new network, mount and process namespaces, so everything ends with it.
#
# Pods reach each other and the broker on the node's address. There is no kube-proxy or route out,
# and DNS only while a test answers on that address.
set -euo pipefail
if [ $$ -ne 1 ]; then
	echo "node.sh changes mounts and the network: start it with run.sh" >&2
	exit 2
fi
here=$PWD
dir=/run/node
export NODE_IP=10.244.0.1 NODE_DIR=$dir KUBECONFIG=$dir/kubeconfig HOME=$dir/home TMPDIR=$dir/tmp

# start NAME COMMAND...
start() {
	local name=$1
	shift
	"$@" >"$dir/logs/$name" 2>&1 </dev/null &
}

await() {
	local deadline=$((SECONDS + 180))
	until "$@" >"$dir/logs/await" 2>&1; do
		if [ $SECONDS -gt $deadline ]; then
			tail -n 25 "$dir"/logs/* >&2
			echo "timed out waiting for: $*" >&2
			exit 1
		fi
		sleep 0.3
	done
}

filesystem() {
	local path setting
	for path in /run /var/log /var/lib/kubelet /var/lib/cni; do
		mkdir -p "$path"
		mount -t tmpfs -o mode=755 node "$path"
	done
	mkdir -p "$dir"/{logs,home,tmp,cni,sysctl}
	# The kubelet would change these settings of the whole machine. It gets files with its values instead.
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
		kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		path=$(mktemp -p "$dir/sysctl")
		echo "${setting#*=}" >"$path"
		mount --bind "$path" "/proc/sys/${setting%=*}"
	done
	mount --make-shared /var/lib/kubelet
}

network() {
	echo node >/proc/sys/kernel/hostname
	ip link set lo up
	ip link add pods up type bridge
	ip address add "$NODE_IP/24" dev pods
	cat >cni/pods.conflist <<-END
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [
		  {"type": "bridge", "bridge": "pods", "ipam": {"type": "host-local", "subnet": "${NODE_IP%.*}.0/24"}}]}
	END
}

# Port 9092 is open. Port 9093 needs TLS and SCRAM, as in the chart's manual.
broker() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=kafka \
		-addext "subjectAltName=IP:$NODE_IP" -keyout kafka.key -out kafka.crt
	cat kafka.key kafka.crt >kafka.pem
	openssl rand -hex 16 | tr -d '\n' >kafka.password
	cat >kafka.properties <<-END
		process.roles=broker,controller
		node.id=1
		controller.quorum.voters=1@127.0.0.1:9094
		controller.listener.names=CONTROLLER
		listeners=PLAINTEXT://$NODE_IP:9092,SASL_SSL://$NODE_IP:9093,CONTROLLER://127.0.0.1:9094
		listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
		listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
		sasl.enabled.mechanisms=SCRAM-SHA-512
		ssl.keystore.type=PEM
		ssl.keystore.location=$dir/kafka.pem
		log.dirs=$dir/kafka
		log.cleaner.dedupe.buffer.size=4194304
		auto.create.topics.enable=false
		group.initial.rebalance.delay.ms=0
		offsets.topic.replication.factor=1
		offsets.topic.num.partitions=4
		transaction.state.log.replication.factor=1
		transaction.state.log.min.isr=1
		transaction.state.log.num.partitions=4
	END
	local java=(java -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Djava.io.tmpdir="$TMPDIR"
		-Dlog4j2.configurationFile="$here/../../internal/testing/testkafka/log4j2.xml" -cp "$KAFKA_LIBS/*")
	"${java[@]}" kafka.tools.StorageTool format -c kafka.properties -t 4L6g3nShT-eMCtK--X86sw \
		--add-scram "SCRAM-SHA-512=[name=my-kafka-user,password=$(cat kafka.password)]"
	exec "${java[@]}" kafka.Kafka kafka.properties
}

api_server() {
	local token
	token=$(openssl rand -hex 16)
	echo "$token,test,test,system:masters" >tokens.csv
	openssl genrsa -out accounts.key 2048 2>/dev/null
	(umask 077 && cat >kubeconfig) <<-END
		apiVersion: v1
		kind: Config
		current-context: test
		contexts: [{name: test, context: {cluster: test, user: test}}]
		clusters: [{name: test, cluster: {server: "https://$NODE_IP:6443", certificate-authority: $dir/certs/apiserver.crt}}]
		users: [{name: test, user: {token: "$token"}}]
	END
	start etcd etcd --data-dir etcd --logger zap --log-level warn
	start kube-apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$NODE_IP" --cert-dir certs \
		--authorization-mode RBAC --token-auth-file tokens.csv --kubelet-preferred-address-types InternalIP \
		--service-cluster-ip-range 10.96.0.0/24 --service-account-issuer test \
		--service-account-key-file accounts.key --service-account-signing-key-file accounts.key
}

# standin NAME ARGUMENT imports the program in ./standin as an image.
standin() {
	local image
	image=$(mktemp -d)
	tar -C "$(dirname "$(type -P standin)")" --mode 755 -cf "$image/layer.tar" standin
	cat >"$image/config.json" <<-END
		{"os": "linux", "architecture": "$(dpkg --print-architecture)", "config": {"User": "65534", "Entrypoint": ["/standin", "$2"]},
		 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$image/layer.tar" | cut -c-64)"]}}
	END
	echo "[{\"RepoTags\": [\"$1\"], \"Config\": \"config.json\", \"Layers\": [\"layer.tar\"]}]" >"$image/manifest.json"
	tar -C "$image" -c manifest.json config.json layer.tar | ctr images import - >/dev/null
}

# The images get the placeholder names of the chart and the examples.
container_runtime() {
	export CONTAINERD_NAMESPACE=k8s.io
	cat >containerd.toml <<-END
		version = 2
		root = "$dir/containerd"
		disabled_plugins = ["io.containerd.internal.v1.opt"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "registry.example.com/pause:1"
		disable_apparmor = true
		restrict_oom_score_adj = true
		[plugins."io.containerd.grpc.v1.cri".cni]
		bin_dir = "/usr/lib/cni"
		conf_dir = "$dir/cni"
	END
	start containerd containerd --config containerd.toml
	await ctr version
	ctr images import "$IMAGE_ARCHIVE" >/dev/null
	ctr images tag --force "$(ctr images list -q | grep -v ^sha256:)" registry.example.com/delay-scheduler:VERSION >/dev/null
	standin registry.example.com/pause:1 pause
	standin registry.example.com/orders:VERSION serve
}

controllers_and_kubelet() {
	local common=(--kubeconfig kubeconfig --leader-elect=false --secure-port 0)
	start kube-controller-manager kube-controller-manager "${common[@]}" --flex-volume-plugin-dir "$dir/plugins" \
		--root-ca-file certs/apiserver.crt --service-account-private-key-file accounts.key
	start kube-scheduler kube-scheduler "${common[@]}"
	cat >kubelet.yaml <<-END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		resolvConf: ""
		clusterDNS: [$NODE_IP]
		clusterDomain: cluster.local
		localStorageCapacityIsolation: false
		makeIPTablesUtilChains: false
		volumePluginDir: $dir/plugins
		# Leave the machine as it is.
		protectKernelDefaults: true
		cgroupsPerQOS: false
		enforceNodeAllocatable: []
		oomScoreAdj: 0
		failSwapOn: false
		failCgroupV1: false
		# An image that is collected cannot be pulled again.
		imageGCHighThresholdPercent: 100
		evictionHard: {memory.available: 100Mi}
	END
	start kubelet kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip "$NODE_IP"
}

filesystem
cd "$dir"
network
start kafka broker
api_server
container_runtime
await kubectl get --raw /readyz
controllers_and_kubelet
await kubectl wait --for condition=Ready node/node --timeout 2s
await grep -q 'Kafka Server started' logs/kafka
echo "the node is ready after $SECONDS s"

cd "$here"
if ! "$@"; then
	tail -n 15 "$dir"/logs/{kubelet,containerd,kafka} | cut -c-300
	exit 1
fi
