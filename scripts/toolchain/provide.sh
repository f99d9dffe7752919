# shellcheck shell=bash
# A toolchain builds Ringleader for another system than this machine's. It is a folder with:
#
#   gcc               the compiler
#   onednn/include    oneDNN's headers
#   onednn/lib        what the linker needs of oneDNN and of its dependencies
#   bundle            the libraries that a wheel takes along
#   licences          their licences
source scripts/lock.sh

# provide_toolchain FOLDER FUNCTION prints the folder. Unless the folder is complete, the function
# first fills it, and gets a temporary folder as its argument. A failure leaves neither behind.
provide_toolchain() {
  unfinished=$1
  lock "$unfinished"
  if [ ! -e "$unfinished/.complete" ]; then
    echo "installing a toolchain into $unfinished" >&2
    rm -rf "$unfinished" # a process that is killed cannot clean up
    downloads=$(mktemp -d)
    trap 'rm -rf "$downloads" "$unfinished"; echo "the toolchain was not installed; run the command again to retry" >&2' EXIT
    "$2" "$downloads" >&2
    touch "$unfinished/.complete"
    trap - EXIT
    rm -rf "$downloads"
  fi
  echo "$1"
}
