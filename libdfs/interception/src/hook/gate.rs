//! The gate: what the C library's system calls run through once they are patched ([`super::patch`]).
//!
//! A stub jumps to [`gate`] with the call's number and arguments in their registers, as the kernel wants them, and in r11
//! the address of the `syscall` instruction. Only rcx and r11 are free, because the kernel changes them too. Calls that
//! are not ours go on to that instruction after a few nanoseconds; the others get a frame and [`crate::calls`].
//!
//! A call of ours ends behind the instruction with its result in rax. Signals that have a handler are held back meanwhile
//! ([`Frame::hold_signals`]) and let go as the very last thing, when no Rust is on the stack: a handler may leave by
//! longjmp, and a cancelled thread unwinds from there.

use super::bitmap::{Bitmap, DESCRIPTORS};
use super::raw;
use std::arch::naked_asm;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering};

/// System calls known by number.
pub const NUMBERS: usize = 512;

/// How a system call is looked at.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Look {
    /// Unless its first argument is a descriptor in [`FOREIGN`].
    AtDescriptor = 1,
    /// Always.
    Always = 2,
}

/// [`Look`] by number of the system call; 0 for not at all.
static LOOKS: [AtomicU8; NUMBERS] = [const { AtomicU8::new(0) }; NUMBERS];
/// Descriptors that are known to be none of our business, until they are closed.
pub static FOREIGN: Bitmap = Bitmap::new();
/// How many children may be running in this process's memory (vfork): their descriptors are not those of [`FOREIGN`].
pub static BORROWERS: AtomicU32 = AtomicU32::new(0);

/// Signals with a handler, as far as known.
static HANDLED: AtomicU64 = AtomicU64::new(0);
/// A handler was set since [`HANDLED`] was worked out.
static HANDLERS_CHANGED: AtomicBool = AtomicBool::new(true);

/// Registers of a system call.
#[repr(C, align(16))]
pub struct Frame {
    vectors: [[u64; 2]; 16],
    /// The arguments, in order.
    pub arguments: [u64; 6],
    /// The number; the result when it is done.
    number: u64,
    resume: u64,
    stack: u64,
    signals: u64,
    signals_held: u64,
    padding: u64,
}

const _: () = assert!(size_of::<Frame>() == 352 && std::mem::offset_of!(Frame, number) == 304);

impl Frame {
    /// The number of the call.
    pub fn call(&self) -> i64 {
        self.number as i64
    }

    /// Ends the call with this result.
    pub fn finish(&mut self, result: i64) {
        self.number = result as u64;
        // Length of the instruction `syscall`.
        self.resume += 2;
    }

    /// Holds back signals that have a handler until the call ends: the handler might use DAOS, too. Those without one
    /// do what they do at once, so that an interrupt ends a program that waits for an engine.
    pub fn hold_signals(&mut self) {
        if self.signals_held != 0 {
            return;
        }
        if HANDLERS_CHANGED.swap(false, Ordering::Relaxed) {
            HANDLED.store(signals_with_handler(), Ordering::Relaxed);
        }
        let held = HANDLED.load(Ordering::Relaxed);
        let arguments = [
            libc::SIG_BLOCK as u64,
            std::ptr::from_ref(&held).addr() as u64,
            std::ptr::from_mut(&mut self.signals).addr() as u64,
            size_of::<u64>() as u64,
            0,
            0,
        ];
        // SAFETY: both sets are live and of the kernel's size.
        unsafe { raw::call(libc::SYS_rt_sigprocmask, arguments) };
        self.signals_held = 1;
    }

    /// Lets signals go before the call ends: another program would inherit that they are held back.
    pub fn release_signals(&mut self) {
        if std::mem::take(&mut self.signals_held) != 0 {
            let arguments = [libc::SIG_SETMASK as u64, std::ptr::from_ref(&self.signals).addr() as u64, 0, 8, 0, 0];
            // SAFETY: the set is live and of the kernel's size.
            unsafe { raw::call(libc::SYS_rt_sigprocmask, arguments) };
        }
    }
}

/// Says that a signal's handler was set.
pub fn note_handler() {
    HANDLERS_CHANGED.store(true, Ordering::Relaxed);
}

fn signals_with_handler() -> u64 {
    // Raised by an instruction: held back they would kill the process.
    let synchronous = [libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE, libc::SIGTRAP, libc::SIGSYS];
    let mut handled = 0;
    for signal in (1..=64).filter(|signal| !synchronous.contains(signal)) {
        // The kernel's `struct sigaction`: handler, flags, restorer, mask.
        let mut action = [0u64; 4];
        let arguments = [signal as u64, 0, action.as_mut_ptr().addr() as u64, 8, 0, 0];
        // SAFETY: the structure is live and has the kernel's size.
        let known = unsafe { raw::call(libc::SYS_rt_sigaction, arguments) } == 0;
        if known && action[0] > 1 {
            handled |= 1 << (signal - 1);
        }
    }
    handled
}

/// Says how a system call is looked at.
pub fn look(number: i64, how: Look) {
    LOOKS[number as usize].store(how as u8, Ordering::Relaxed);
}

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
        handler = sym crate::calls::on_call,
    )
}
