// Runs COMMAND, a list of string literals, with this program's arguments. The lab's images have no shell for that.
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int main(int argc, char **argv) {
  char *command[] = {COMMAND};
  size_t words = sizeof command / sizeof *command;
  char *all[words + argc];
  memcpy(all, command, sizeof command);
  memcpy(all + words, argv + 1, argc * sizeof *argv);
  setenv("DENO_NO_UPDATE_CHECK", "1", 1);
  setenv("DENO_DIR", "/dev/shm/deno", 1);
  return execvp(all[0], all);
}
