# Installs the programs that the stages need, as root on Debian or as a user with sudo on Ubuntu 24.04. Programs from
# conda-forge and npm go into the directory $programs; only the distribution's packages change the system.

# conda_install DIRECTORY PACKAGE...
conda_install() {
  [ -d "$programs/$1/bin" ] && return
  if ! command -v micromamba >/dev/null; then
    echo "micromamba is needed to install ${*:2} from conda-forge: install it, and put it in PATH" >&2
    return 1
  fi
  micromamba create -q -y -p "$programs/$1" -c conda-forge "${@:2}" >/dev/null
}

# use_node VERSION: puts that version of Node and its npm first in PATH. Installs it, unless PATH already leads to it.
use_node() {
  [[ $(node --version 2>/dev/null) == "v$1."* ]] && return
  conda_install "node-$1" "nodejs=$1" && PATH=$programs/node-$1/bin:$PATH
}

# sudo resets the environment, so the settings of a proxy are passed on by name.
as_root() {
  if [ "$(id -u)" = 0 ]; then "$@"; else sudo --preserve-env=http_proxy,https_proxy,no_proxy "$@"; fi
}

# apt_install [PROGRAM:]PACKAGE...: installs each package, unless it is installed or its program is in PATH.
apt_install() {
  local entry missing=()
  for entry in "$@"; do
    [[ $entry == *:* ]] && command -v "${entry%%:*}" >/dev/null && continue
    dpkg-query -W -f '${Status}' "${entry#*:}" 2>/dev/null | grep -q 'ok installed' || missing+=("${entry#*:}")
  done
  [ "${#missing[@]}" = 0 ] && return
  as_root apt-get update -qq && as_root bash .ci/install-packages "${missing[@]}"
}

# Ubuntu's Chromium is a snap, which cannot read the tests' temporary files, so Playwright's build is used there.
install_chromium() {
  if ! grep -qx 'ID=ubuntu' /etc/os-release; then
    apt_install chromium:chromium
  elif [[ $(command -v chromium) == '' || $(command -v chromium) == /snap/* ]]; then
    # This can run beside `npm ci`, so it uses its own copy of the locked version.
    local version
    version=$(node --print 'require("./package-lock.json").packages["node_modules/playwright-core"].version')
    npm install --silent --no-save --prefix "$programs/chromium" "playwright-core@$version" && (
      cd "$programs/chromium" && node_modules/.bin/playwright-core install --with-deps --no-shell chromium &&
        ln -sf "$(node --print 'require("playwright-core").chromium.executablePath()')" chromium
    )
  fi
}

install_kubernetes() { conda_install kubernetes kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm=4; }

# Everything for a Kubernetes node that runs pods.
install_kubelet() {
  apt_install etcd:etcd-server openssl:openssl containerd:containerd containernetworking-plugins &&
    install_kubernetes && conda_install kubelet kubernetes-node=1.34 coredns
}

# The programs of the e2e and integration tiers.
install_programs() {
  apt_install etcd:etcd-server etcdctl:etcd-client nginx:nginx-light curl:curl python3:python3 openssl:openssl \
    script:bsdutils cc:gcc libc6-dev prometheus:prometheus zsh:zsh fish:fish systemd-analyze:systemd age:age \
    haproxy:haproxy &&
    # Debian 12 has promtool in the package prometheus, and later distributions have a separate package.
    apt_install promtool:promtool &&
    install_chromium &&
    install_kubernetes &&
    conda_install rclone rclone=1.73 &&
    conda_install traefik traefik=3.7 &&
    npm install --silent --no-save --prefix "$programs/bun" "@oven/bun-linux-$(uname -m | sed 's/x86_64/x64/')@1"
}

# What only the release tier needs: other systems for the examples, etcd's clients for Go and Python, and nghttp2.
install_release_programs() {
  install_programs &&
    apt_install rabbitmq-server:rabbitmq-server kcat:kcat pg_lsclusters:postgresql golang-go golang-etcd-server-dev \
      python3-etcd3 h2load:nghttp2-client
}

# Tells the tests where the programs are that were installed outside PATH.
locate_programs() {
  BUN_BIN=$(echo "$programs"/bun/node_modules/@oven/*/bin)
  POSTGRES_BIN=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -1)
  export BUN_BIN POSTGRES_BIN CHROMIUM_BIN=${CHROMIUM_BIN:-$programs/chromium}
  export {KUBE_APISERVER,KUBE_CONTROLLER_MANAGER,KUBECTL,HELM}_BIN=$programs/kubernetes/bin
  export RCLONE_BIN=$programs/rclone/bin TRAEFIK_BIN=$programs/traefik/bin
}
