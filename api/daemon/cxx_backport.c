// SPDX-License-Identifier: Apache-2.0
// The four functions that conda-forge's gRPC and RocksDB need and GCC 11's libstdc++ lacks.
// The amd64 release's two programs cannot bundle conda-forge's libstdc++, because we cannot archive
// its source as the GPL requires. This library stands in for it in the version checks of the
// dynamic linker, which finds all other symbols in the system's. deploy/release/conda_root.py
// compiles it, and fails if a function is missing.
#include <pthread.h>
#include <string.h>

#define EXPORT(name, symbol) __asm__(".symver " #name "," symbol ",remove")

void *cxx_begin_catch(void *exception) __asm__("__cxa_begin_catch");
void cxx_terminate(void) __asm__("_ZSt9terminatev");
void cxx_construct_streams(void *self) __asm__("_ZNSt8ios_base4InitC1Ev");

// std::condition_variable::wait. It cannot call the older version, which in GCC 12 calls this one.
void cxx_wait(pthread_cond_t *self, pthread_mutex_t **lock) {
    (void)pthread_cond_wait(self, *lock);
}
EXPORT(cxx_wait, "_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE@GLIBCXX_3.4.30");

// An exception has reached a noexcept function.
void cxx_call_terminate(void *exception) {
    if (exception != NULL) { (void)cxx_begin_catch(exception); }
    cxx_terminate();
}
EXPORT(cxx_call_terminate, "__cxa_call_terminate@CXXABI_1.3.15");

// std::string::replace in place, when the new text is a part of the same string.
// lint: allow parameters: the library's signature
void cxx_replace(void *self, char *at, size_t old_size, const char *text, size_t size,
                 size_t tail_size) {
    (void)self;
    char *const tail = at + old_size;
    if (size <= old_size) { memmove(at, text, size); }
    memmove(at + size, tail, tail_size);
    if (size <= old_size) { return; }
    // Whatever part of the text lay in the tail has moved with it.
    const size_t unmoved = text >= tail ? 0 : text + size <= tail ? size : (size_t)(tail - text);
    memmove(at, text, unmoved);
    memmove(at + unmoved, text + unmoved + (size - old_size), size - unmoved);
}
EXPORT(cxx_replace,
       "_ZNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEE15_M_replace_coldEPcmPKcmm"
       "@GLIBCXX_3.4.31");

// Code that refers to this function expects the library to have constructed std::cerr and its kin.
__attribute__((constructor)) static void init_streams(void) {
    cxx_construct_streams(&(char){0});
}
void cxx_streams_marker(void) {
}
EXPORT(cxx_streams_marker, "_ZSt21ios_base_library_initv@GLIBCXX_3.4.32");
