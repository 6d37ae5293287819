# Boots systemd as process 1 of a machine of its own: this machine's files, with changes that stay in memory, and processes,
# control groups and mounts of its own. Prints the id that process 1 has outside, and lives until the standard input ends. Then
# nothing of it is left. To be started in a mount namespace of its own.
# Arguments: directories to be seen there, read-only
set -eu
state=$(mktemp -d)
mount -t tmpfs -o size=2g tmpfs "$state"
root=$state/root group=$state/groups/hanse-$$
mkdir "$state/changes" "$state/work" "$root" "$state/groups"
mount -t overlay -o "lowerdir=/,upperdir=$state/changes,workdir=$state/work" overlay "$root"
mount -t cgroup2 cgroup2 "$state/groups"
mkdir "$group"
for directory in "$@"; do
    mkdir -p "$root$directory"
    mount --bind -o ro "$directory" "$root$directory"
done
(
    echo "$BASHPID" >"$group/cgroup.procs"
    exec unshare --net --fork --kill-child --pid --mount --uts --ipc --cgroup \
        env -i container=hanse-test PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin bash -euc '
            cd "$0"
            mount -t proc proc proc
            # Settings of the kernel are not only its own.
            mount --bind proc/sys proc/sys
            mount -o remount,bind,ro proc/sys
            mount -t sysfs -o ro sysfs sys
            mount -t cgroup2 cgroup2 sys/fs/cgroup
            mount -t tmpfs tmpfs run
            mount -t tmpfs -o mode=755 tmpfs dev
            mkdir dev/pts dev/shm oldroot
            mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
            mount -t tmpfs tmpfs dev/shm
            ln -s pts/ptmx dev/ptmx
            ln -s /proc/self/fd dev/fd
            for device in null:3 zero:5 full:7 random:8 urandom:9; do
                mknod -m 666 "dev/${device%:*}" c 1 "${device#*:}"
            done
            pivot_root . oldroot
            cd /
            umount -l /oldroot
            mount --make-rshared /
            exec /lib/systemd/systemd --system --unit=basic.target --log-target=null' "$root"
) </dev/null >"$state/log" 2>&1 &
keeper=$!
until first=$(cat "/proc/$keeper/task/$keeper/children") && [ -n "$first" ]; do
    kill -0 "$keeper" || { cat "$state/log" >&2; exit 1; }
    sleep 0.05
done
echo "$first"
cat >/dev/null
# The end of its process 1 is the end of all.
kill -9 $first || true
wait || true
for _ in $(seq 50); do
    find "$group" -depth -type d -exec rmdir {} + 2>/dev/null && break
    sleep 0.1
done
umount -R "$state"
rmdir "$state"
