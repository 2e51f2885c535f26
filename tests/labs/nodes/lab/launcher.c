// Runs COMMAND, a list of string literals that ends with the bundle, with this program's arguments.
// The lab's images have no shell for that.
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

int main(int argc, char **argv) {
  char *command[] = {COMMAND};
  size_t words = sizeof command / sizeof *command;
  char *all[words + argc];
  memcpy(all, command, sizeof command);
  memcpy(all + words, argv + 1, argc * sizeof *argv);
  setenv("DENO_NO_UPDATE_CHECK", "1", 1);
  setenv("DENO_DIR", "/dev/shm/deno", 1);
  // Parsing the bundle leaves 150 MiB in the process that does so. The real executable is parsed when it is compiled.
  if (access(getenv("DENO_DIR"), F_OK) != 0) {
    if (fork() == 0) return execlp("deno", "deno", "cache", "--no-check", "--no-lock", command[words - 1], NULL);
    wait(NULL);
  }
  return execvp(all[0], all);
}
