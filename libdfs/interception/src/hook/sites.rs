//! Finding the system calls in the code of a C library, and making the stubs that lead them through the gate.
//!
//! Every function that contains the bytes of `syscall` is disassembled. A system call is left alone only if its number is known and
//! not wanted; any other must be hooked, or the whole library is refused. So none is missed, whatever the compiler made of it.
//!
//! A jump takes five bytes, `syscall` has two. Where they can be, only instructions *before* it are moved to the stub, and it stays: a
//! call that is not ours still happens at its own place, where the C library expects to be interrupted, cancelled and unwound. Where
//! something jumps right to it, it moves too.
//!
//! Cost: about a millisecond at the start of a program.

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};
use std::ops::Range;

/// Length of a jump with 32 bits of distance.
pub const JUMP_BYTES: usize = 5;
/// More than any stub takes.
pub const STUB_BYTES: usize = 80;

/// `mov rax, 15` before the call that ends a signal handler. Unwinders look for these bytes, and the unwind information begins one
/// byte early, in the middle of padding.
const SIGNAL_RETURN: &[u8] = b"\x48\xc7\xc0\x0f\0\0\0";

/// A system call that can be hooked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Site {
    /// Address of the `syscall` instruction.
    pub syscall: usize,
    /// The instructions that move to the stub; the jump takes their place.
    pub moved: Range<usize>,
    /// The call's number, if it is always the same.
    pub number: Option<u32>,
}

/// Code at an address.
#[derive(Clone, Copy)]
pub struct Code<'a> {
    /// The bytes.
    pub bytes: &'a [u8],
    /// Where the first is.
    pub address: usize,
}

/// A function's instructions, and the addresses that it jumps to.
#[derive(Default)]
struct Function {
    instructions: Vec<Instruction>,
    targets: Vec<u64>,
}

impl Code<'_> {
    fn part(&self, range: &Range<usize>) -> &[u8] {
        &self.bytes[range.start - self.address..range.end - self.address]
    }

    fn decoder(&self, range: &Range<usize>) -> Decoder<'_> {
        Decoder::with_ip(64, self.part(range), range.start as u64, DecoderOptions::NONE)
    }
}

/// The system calls in `code` that may be `wanted`. `function_at` gives the function that an address is in, if it is in one.
///
/// # Errors
/// The address of one that can't be hooked.
pub fn find(
    code: Code<'_>,
    function_at: impl Fn(usize) -> Option<Range<usize>>,
    wanted: impl Fn(u32) -> bool,
) -> Result<Vec<Site>, usize> {
    let (mut sites, mut function, mut done): (Vec<Site>, _, _) = (Vec::new(), Function::default(), 0);
    for offset in memchr::memmem::find_iter(code.bytes, b"\x0f\x05") {
        let address = code.address + offset;
        let is_numbered =
            |number: u32| code.bytes[..offset].ends_with(&[0xb8, number as u8, (number >> 8) as u8, 0, 0]);
        let range = match function_at(address) {
            _ if address < done || code.bytes[..offset].ends_with(SIGNAL_RETURN) => continue,
            Some(range) => range,
            // Data, unless it looks too much like a call.
            None if (0..512).any(|number| is_numbered(number) && wanted(number)) => return Err(address),
            None => continue,
        };
        function.decode(code, &range);
        done = range.end;
        let instructions = &function.instructions;
        if instructions.iter().any(|it| {
            it.is_invalid() && code.part(&(it.ip() as usize..range.end)).windows(2).any(|two| two == b"\x0f\x05")
        }) {
            return Err(address);
        }
        for at in (0..instructions.len()).filter(|at| instructions[*at].mnemonic() == Mnemonic::Syscall) {
            let (syscall, number) = (instructions[at].ip() as usize, function.number_at(at));
            if number.is_none_or(&wanted) {
                let taken = sites.last().map_or(0, |site| site.moved.end.max(site.syscall + 2));
                sites.push(Site { syscall, moved: function.movable(at, taken).ok_or(syscall)?, number });
            }
        }
    }
    Ok(sites)
}

impl Function {
    fn decode(&mut self, code: Code<'_>, range: &Range<usize>) {
        self.instructions.clear();
        self.instructions.extend(code.decoder(range));
        self.targets.clear();
        let branches = self.instructions.iter().filter(|it| it.op0_kind() == OpKind::NearBranch64);
        self.targets.extend(branches.map(Instruction::near_branch64));
    }

    fn is_target(&self, at: usize) -> bool {
        self.targets.contains(&self.instructions[at].ip())
    }

    /// The number of the system call at `at`, if the only way to it sets one.
    fn number_at(&self, at: usize) -> Option<u32> {
        use Mnemonic::{Add, And, Cmp, Lea, Mov, Movaps, Movsxd, Movups, Movzx, Nop, Or, Push, Sub, Test, Xor};
        for before in (0..at).rev().take_while(|before| !self.is_target(before + 1)) {
            let it = &self.instructions[before];
            let to = if it.op0_kind() == OpKind::Register { it.op0_register() } else { Register::None };
            match (it.mnemonic(), to, it.op1_kind()) {
                (Mov, Register::EAX, OpKind::Immediate32) | (Mov, Register::RAX, OpKind::Immediate32to64) => {
                    return Some(it.immediate32());
                }
                (Xor, Register::EAX, OpKind::Register) if it.op1_register() == Register::EAX => return Some(0),
                (_, Register::RAX | Register::EAX | Register::AX | Register::AL | Register::AH, _) => return None,
                // These write to nothing but their first operand.
                (
                    Add | And | Cmp | Lea | Mov | Movaps | Movsxd | Movups | Movzx | Nop | Or | Push | Sub | Test | Xor,
                    ..,
                ) => {}
                _ => return None,
            }
        }
        None
    }

    /// The instructions whose place a jump can take so that every way to the system call at `at` leads through it. None of them lies
    /// before the address `taken`.
    fn movable(&self, at: usize, taken: usize) -> Option<Range<usize>> {
        let start_of = |index: usize| self.instructions[index].ip() as usize;
        let mut first = at;
        while first > 0
            && !self.is_target(first)
            && start_of(first - 1) >= taken
            && continues(&self.instructions[first - 1])
        {
            first -= 1;
            if start_of(at) - start_of(first) >= JUMP_BYTES {
                return Some(start_of(first)..start_of(at));
            }
        }
        let mut last = at;
        while (self.instructions[last].next_ip() as usize) - start_of(first) < JUMP_BYTES {
            let next = self.instructions.get(last + 1).filter(|_| last == at || continues(&self.instructions[last]))?;
            if self.is_target(last + 1)
                || !(continues(next) || matches!(next.mnemonic(), Mnemonic::Ret | Mnemonic::Jmp))
            {
                return None;
            }
            last += 1;
        }
        Some(start_of(first)..self.instructions[last].next_ip() as usize)
    }
}

/// Whether an instruction can run elsewhere, and may be followed by the next.
fn continues(instruction: &Instruction) -> bool {
    use Mnemonic::{Call, Hlt, INVALID, Int3, Jecxz, Jmp, Jrcxz, Loop, Loope, Loopne, Ret, Syscall, Ud2, Xbegin};
    !matches!(
        instruction.mnemonic(),
        Call | Hlt | INVALID | Int3 | Jecxz | Jmp | Jrcxz | Loop | Loope | Loopne | Ret | Syscall | Ud2 | Xbegin
    )
}

/// The stub of a site, to be run at `address`; `gate_slot` holds the gate's address. `None`: something is out of a jump's reach.
pub fn stub(code: Code<'_>, site: &Site, address: usize, gate_slot: usize) -> Option<Vec<u8>> {
    let mut text = Text { bytes: Vec::with_capacity(STUB_BYTES), address };
    let mut decoder = code.decoder(&site.moved);
    while decoder.can_decode() {
        let instruction = decoder.decode();
        let bytes = code.part(&(instruction.ip() as usize..instruction.next_ip() as usize));
        if instruction.ip() as usize == site.syscall {
            text.enter_gate(text.here() + 16, gate_slot)?;
        }
        if instruction.op0_kind() == OpKind::NearBranch64 {
            // Whatever the length of its distance, the condition stands in the byte before that.
            let condition = bytes[bytes.len() - if bytes.len() < JUMP_BYTES { 2 } else { 5 }] & 0x0f;
            let opcode = if instruction.mnemonic() == Mnemonic::Jmp { &[0xe9][..] } else { &[0x0f, 0x80 | condition] };
            text.relative(opcode, instruction.near_branch64() as usize, &[])?;
        } else if instruction.is_ip_rel_memory_operand() {
            let (before, rest) = bytes.split_at(decoder.get_constant_offsets(&instruction).displacement_offset());
            text.relative(before, instruction.ip_rel_memory_address() as usize, &rest[4..])?;
        } else {
            text.bytes.extend(bytes);
        }
    }
    match site.moved.contains(&site.syscall) {
        true => text.relative(&[0xe9], site.moved.end, &[])?,
        false => text.enter_gate(site.syscall, gate_slot)?,
    }
    (text.bytes.len() <= STUB_BYTES).then_some(text.bytes)
}

/// The jump from a site to its stub.
pub fn jump(site: &Site, stub: usize) -> Option<Vec<u8>> {
    let mut text = Text { bytes: Vec::new(), address: site.moved.start };
    text.relative(&[0xe9], stub, &[]).map(|()| text.bytes)
}

/// Code that is being made for an address.
struct Text {
    bytes: Vec<u8>,
    address: usize,
}

impl Text {
    fn here(&self) -> usize {
        self.address + self.bytes.len()
    }

    /// Adds an instruction with the distance from its end to `to` between two parts.
    fn relative(&mut self, before: &[u8], to: usize, behind: &[u8]) -> Option<()> {
        let distance = i32::try_from(to as isize - (self.here() + before.len() + 4 + behind.len()) as isize).ok()?;
        self.bytes.extend([before, &distance.to_le_bytes(), behind].concat());
        Some(())
    }

    /// Adds 16 bytes: `movabs r11, syscall; jmp [gate_slot]`.
    fn enter_gate(&mut self, syscall: usize, gate_slot: usize) -> Option<()> {
        self.bytes.extend([0x49, 0xbb].into_iter().chain(syscall.to_le_bytes()));
        self.relative(&[0xff, 0x25], gate_slot, &[])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: usize = 0x1000;

    /// What a site moves, and its number.
    type Found = (Range<usize>, Option<u32>);

    /// The sites of one function, of which number 202 isn't wanted.
    fn sites(bytes: &[u8]) -> Result<Vec<Found>, usize> {
        let found = find(Code { bytes, address: AT }, |_| Some(AT..AT + bytes.len()), |number| number != 202)?;
        Ok(found.into_iter().map(|site| (site.moved.start - AT..site.moved.end - AT, site.number)).collect())
    }

    /// Aim: a call is hooked however its number is set, and is left alone only if that is known on every way to it.
    #[test]
    fn every_form_is_hooked_or_refused() {
        // mov eax, 1; syscall; ret
        assert_eq!(sites(b"\xb8\x01\0\0\0\x0f\x05\xc3"), Ok(vec![(0..5, Some(1))]));
        assert_eq!(sites(b"\xb8\xca\0\0\0\x0f\x05\xc3"), Ok(vec![]));
        // xor eax, eax; mov edi, [rbp-8]; syscall; ret
        assert_eq!(sites(b"\x31\xc0\x8b\x7d\xf8\x0f\x05\xc3"), Ok(vec![(0..5, Some(0))]));
        // je call; mov eax, 202; call: syscall; cmp rax, -4096; ret
        assert_eq!(sites(b"\x74\x05\xb8\xca\0\0\0\x0f\x05\x48\x3d\0\xf0\xff\xff\xc3"), Ok(vec![(7..15, None)]));
        // The same with a jump right behind it, too: two bytes are left.
        assert_eq!(sites(b"\x74\x02\x75\x02\x0f\x05\x90\x90\x90\xc3"), Err(AT + 4));
        // mov eax, 0x050f; ret
        assert_eq!(sites(b"\xb8\x0f\x05\0\0\xc3"), Ok(vec![]));
    }

    /// Aim: in the stubs of the C library and the loader at hand, every moved instruction does what it did, with the same operands.
    #[test]
    fn stubs_do_what_was_moved() {
        let libraries = crate::hook::patch::loaded();
        assert!(libraries.len() >= 2, "C library and loader");
        let meaning = |it: Instruction| match it.op0_kind() {
            OpKind::NearBranch64 => (it.mnemonic(), it.near_branch64()),
            _ => (it.mnemonic(), it.memory_displacement64()),
        };
        for library in libraries {
            let sites = library.sites(|_| true).expect("every call can be hooked");
            assert!(sites.len() > 20);
            for site in sites {
                let bytes = stub(library.code, &site, site.syscall + 0x10_0000, site.syscall).expect("within reach");
                let made = Decoder::with_ip(64, &bytes, site.syscall as u64 + 0x10_0000, DecoderOptions::NONE);
                let mut made = made.into_iter().map(meaning);
                let mut moved = library.code.decoder(&site.moved).into_iter().map(meaning);
                assert!(moved.all(|one| made.any(|other| other == one)), "{site:x?}");
            }
        }
    }
}
