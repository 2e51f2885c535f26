// Lets User-Mode Linux 6.1 run on processors with AMX. Preloaded into a guest's kernel.
//
// That kernel saves a process's vector registers in a buffer that ends after AVX-512, and the host refuses to restore
// less than its whole XSAVE area. No guest uses the registers after AVX-512, so zeros can stand in for those.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/uio.h>

static long (*real_ptrace)(int request, int pid, void *address, void *data);

__attribute__((constructor)) static void find_ptrace(void) {
  real_ptrace = dlsym(RTLD_NEXT, "ptrace");
}

long ptrace(int request, int pid, void *address, void *data) {
  if (request != PTRACE_SETREGSET || (long)address != NT_X86_XSTATE) return real_ptrace(request, pid, address, data);
  // Static, because the kernel's stacks are small. The host reads only as much as its XSAVE area has.
  static char area[1 << 16];
  const struct iovec *given = data;
  struct iovec padded = {memcpy(area, given->iov_base, given->iov_len), sizeof area};
  return real_ptrace(request, pid, address, &padded);
}
