//! The gate: what the C library's system calls run through once they are patched ([`crate::hook::patch`]).
//!
//! A stub jumps to [`gate`] with the call's number and arguments in their registers, as the kernel wants them, and in r11
//! the address of the `syscall` instruction. Only rcx and r11 are free, because the kernel changes them too. Calls that
//! the [filter](crate::hook::filter) passes go on to that instruction after a few nanoseconds; the others get a
//! [`Frame`](crate::hook::frame::Frame) and go to [`crate::dispatch`].
//!
//! An intercepted call resumes behind the instruction with its result in rax. Blocked signals are unblocked last, when no Rust is on the
//! stack: a handler may leave by longjmp, and a cancelled thread unwinds from there.

use crate::dispatch::on_call;
use crate::hook::bitmap::DESCRIPTORS;
use crate::hook::filter::{BORROWERS, FOREIGN, LOOKS, NUMBERS};
use std::arch::naked_asm;

/// Where every stub jumps to.
#[unsafe(naked)]
pub unsafe extern "C" fn gate() {
    naked_asm!(
        "cmp rax, {numbers}",
        "jae 9f",
        "lea rcx, [rip + {looks}]",
        "movzx ecx, byte ptr [rcx + rax]",
        "test ecx, ecx",
        "jz 9f",
        "cmp ecx, 2",
        "je 2f",
        "cmp dword ptr [rip + {borrowers}], 0",
        "jne 2f",
        "mov ecx, edi",
        "cmp ecx, {descriptors}",
        "jae 2f",
        "bt dword ptr [rip + {foreign}], ecx",
        "jnc 2f",
        "9: jmp r11",
        // A frame below the red zone of the caller, which doesn't know that it calls anything.
        "2: mov rcx, rsp",
        "lea rsp, [rsp - 128 - 352]",
        "and rsp, -16",
        "movaps [rsp], xmm0",
        "movaps [rsp + 16], xmm1",
        "movaps [rsp + 32], xmm2",
        "movaps [rsp + 48], xmm3",
        "movaps [rsp + 64], xmm4",
        "movaps [rsp + 80], xmm5",
        "movaps [rsp + 96], xmm6",
        "movaps [rsp + 112], xmm7",
        "movaps [rsp + 128], xmm8",
        "movaps [rsp + 144], xmm9",
        "movaps [rsp + 160], xmm10",
        "movaps [rsp + 176], xmm11",
        "movaps [rsp + 192], xmm12",
        "movaps [rsp + 208], xmm13",
        "movaps [rsp + 224], xmm14",
        "movaps [rsp + 240], xmm15",
        "mov [rsp + 256], rdi",
        "mov [rsp + 264], rsi",
        "mov [rsp + 272], rdx",
        "mov [rsp + 280], r10",
        "mov [rsp + 288], r8",
        "mov [rsp + 296], r9",
        "mov [rsp + 304], rax",
        "mov [rsp + 312], r11",
        "mov [rsp + 320], rcx",
        "mov qword ptr [rsp + 336], 0",
        "mov rdi, rsp",
        "cld",
        "call {handler}",
        "cmp qword ptr [rsp + 336], 0",
        "je 3f",
        // rt_sigprocmask(SIG_SETMASK, &signals, NULL, 8)
        "mov eax, 14",
        "mov edi, 2",
        "lea rsi, [rsp + 328]",
        "xor edx, edx",
        "mov r10d, 8",
        "syscall",
        "3: movaps xmm0, [rsp]",
        "movaps xmm1, [rsp + 16]",
        "movaps xmm2, [rsp + 32]",
        "movaps xmm3, [rsp + 48]",
        "movaps xmm4, [rsp + 64]",
        "movaps xmm5, [rsp + 80]",
        "movaps xmm6, [rsp + 96]",
        "movaps xmm7, [rsp + 112]",
        "movaps xmm8, [rsp + 128]",
        "movaps xmm9, [rsp + 144]",
        "movaps xmm10, [rsp + 160]",
        "movaps xmm11, [rsp + 176]",
        "movaps xmm12, [rsp + 192]",
        "movaps xmm13, [rsp + 208]",
        "movaps xmm14, [rsp + 224]",
        "movaps xmm15, [rsp + 240]",
        "mov rdi, [rsp + 256]",
        "mov rsi, [rsp + 264]",
        "mov rdx, [rsp + 272]",
        "mov r10, [rsp + 280]",
        "mov r8, [rsp + 288]",
        "mov r9, [rsp + 296]",
        "mov rax, [rsp + 304]",
        "mov r11, [rsp + 312]",
        "mov rsp, [rsp + 320]",
        "jmp r11",
        numbers = const NUMBERS,
        descriptors = const DESCRIPTORS,
        looks = sym LOOKS,
        foreign = sym FOREIGN,
        borrowers = sym BORROWERS,
        handler = sym on_call,
    )
}
