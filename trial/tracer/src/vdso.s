// A complete ELF image that replaces the kernel's vDSO; see vdso(7) and elf(5). Its functions read the time from the
// page after it. Each read moves the time. `page.rs` describes the words.
.pushsection .rodata.trial_vdso, "a"
.balign 16
.globl trial_vdso
.hidden trial_vdso
trial_vdso:
.Limage:
    .byte 0x7f, 'E', 'L', 'F', 2, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0
    .short 3, 62                                    // ET_DYN, EM_X86_64
    .long 1
    .quad 0, .Lsegments - .Limage, 0                // no entry point, and no sections
    .long 0
    .short 64, 56, 2, 64, 0, 0

.Lsegments:
    .long 1, 5                                      // PT_LOAD, readable and executable
    .quad 0, 0, 0, {page}, {page}, {page}
    .long 2, 4                                      // PT_DYNAMIC, readable
    .quad .Ldynamic - .Limage, .Ldynamic - .Limage, .Ldynamic - .Limage
    .quad .Lsymbols - .Ldynamic, .Lsymbols - .Ldynamic, 8

.Ldynamic:
    .quad 4, .Lhash - .Limage                       // DT_HASH
    .quad 5, .Lnames - .Limage                      // DT_STRTAB
    .quad 6, .Lsymbols - .Limage                    // DT_SYMTAB
    .quad 10, .Lnames_end - .Lnames                 // DT_STRSZ
    .quad 11, 24                                    // DT_SYMENT
    .quad 14, .Lname_library - .Lnames              // DT_SONAME
    .quad 0x6ffffff0, .Lsymbol_versions - .Limage   // DT_VERSYM
    .quad 0x6ffffffc, .Lversions - .Limage          // DT_VERDEF, which Go requires
    .quad 0x6ffffffd, 2                             // DT_VERDEFNUM
    .quad 0, 0

.macro trial_vdso_symbol name, code
    .long \name - .Lnames
    .byte 0x12, 0                                   // a global function
    .short 1
    .quad \code - .Limage, 0
.endm

.Lsymbols:
    .zero 24
    trial_vdso_symbol .Lname_clock_gettime, .Lclock_gettime
    trial_vdso_symbol .Lname_gettimeofday, .Lgettimeofday
    trial_vdso_symbol .Lname_time, .Ltime

.Lhash:
    .long 1, 4                                      // one bucket, whose chain has all symbols
    .long 1
    .long 0, 2, 3, 0

.Lversions:
    .short 1, 1, 1, 1                               // the base version, with the ELF hash of its name
    .long 0xdeebfa1, 20, 28, .Lname_library - .Lnames, 0
    .short 1, 0, 2, 1
    .long 0x3ae75f6, 20, 0, .Lname_version - .Lnames, 0

.Lsymbol_versions:
    .short 0, 2, 2, 2

.Lnames:
    .byte 0
.Lname_library: .asciz "linux-vdso.so.1"
.Lname_version: .asciz "LINUX_2.6"
.Lname_clock_gettime: .asciz "__vdso_clock_gettime"
.Lname_gettimeofday: .asciz "__vdso_gettimeofday"
.Lname_time: .asciz "__vdso_time"
.Lnames_end:

// Leaves the seconds of the clock with the id in rax in rax, and its nanoseconds in rdx.
.macro trial_vdso_read otherwise
    lea r8, [rip + .Limage + {page}]
    lea r9, [r8 + 8 * rax]
    cmp qword ptr [r9], 0
    je \otherwise
    mov rax, [r8 + 8 * {elapsed}]
    cmp rax, [r8 + 8 * {stop_at}]
    jge 2f
    rdtsc
    shl rdx, 32
    or rax, rdx
    cmp rax, [r8 + 8 * {stop_at_cycle}]
    jb 3f
2:  mov r10, rdi                                    // stops at the tracer, and has no other effect
    mov edi, {no_clock}
    mov eax, 228
    syscall
    mov rdi, r10
3:  mov rax, [r8 + 8 * {read_cost}]
    lock xadd [r8 + 8 * {elapsed}], rax
    add rax, [r9]
    xor edx, edx
    mov ecx, 1000000000
    div rcx
.endm

.balign 16
.Lclock_gettime:
    mov eax, edi
    cmp eax, {clocks}
    jae .Lcall_clock_gettime
    trial_vdso_read .Lcall_clock_gettime
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    ret
.Lcall_clock_gettime:
    mov eax, 228
    syscall
    ret

.Lgettimeofday:
    test rdi, rdi
    jz .Lcall_gettimeofday
    test rsi, rsi
    jnz .Lcall_gettimeofday
    xor eax, eax
    trial_vdso_read .Lcall_gettimeofday
    mov [rdi], rax
    mov eax, edx
    xor edx, edx
    mov ecx, 1000
    div ecx
    mov [rdi + 8], rax
    xor eax, eax
    ret
.Lcall_gettimeofday:
    mov eax, 96
    syscall
    ret

.Ltime:
    xor eax, eax
    trial_vdso_read .Lcall_time
    test rdi, rdi
    jz .Lreturn
    mov [rdi], rax
.Lreturn:
    ret
.Lcall_time:
    mov eax, 201
    syscall
    ret

.org .Limage + {page}
.popsection
