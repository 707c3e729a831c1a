//! `value-size`: runs any key-value workload with large values. Its history still has small numbers.

mod padding;

use crate::{WorkloadOption, WorkloadSetup};
use elenchus_checkers::stored_values::StoredValues;
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client};
use elenchus_core::generator::{Generator, OptionalRequest};
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::quantity::Bytes;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use padding::Padding;

pub(crate) static VALUE_SIZE: WorkloadOption<Bytes> = WorkloadOption::new(
    "value-size",
    "SIZE",
    Bytes(0),
    "key-value workloads: size of each value or list element, with a checksum; 0 stores plain numbers",
)
.checked(|size| match size.0 {
    0 | 64..=0x100_0000 => Ok(()),
    _ => Err("it must be between 64 bytes and 16MiB, or 0 for plain numbers"),
})
.tuning();

/// A workload whose values have the size that the trial asks for.
pub(crate) struct WithValueSize<W> {
    workload: W,
    size: usize,
}

impl<W> WithValueSize<W> {
    pub(crate) fn new(workload: W, setup: &WorkloadSetup<'_>) -> WithValueSize<W> {
        WithValueSize { workload, size: setup.get(&VALUE_SIZE).0 }
    }
}

impl<W: Workload> Vocabulary for WithValueSize<W> {
    type Op = W::Op;
    type Ret = W::Ret;

    fn encode_op(&self, op: &W::Op) -> Call {
        self.workload.encode_op(op)
    }
    fn encode_ret(&self, op: &W::Op, ret: &W::Ret) -> Value {
        self.workload.encode_ret(op, ret)
    }
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<W::Op, String> {
        self.workload.decode_op(f, key, value)
    }
    fn decode_ret(&self, op: &W::Op, value: &Value) -> Result<W::Ret, String> {
        self.workload.decode_ret(op, value)
    }
}

impl<W: Workload> Workload for WithValueSize<W> {
    fn name(&self) -> &'static str {
        self.workload.name()
    }

    fn needs(&self) -> &'static [Capability] {
        self.workload.needs()
    }

    fn prepare<'a>(&'a self, client: &'a mut dyn Client) -> LocalFuture<'a, Result<(), Cause>> {
        match self.size {
            0 => self.workload.prepare(client),
            size => Box::pin(async move { self.workload.prepare(&mut Padding { client, size }).await }),
        }
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, op: &'a W::Op) -> LocalFuture<'a, Outcome<W::Ret>> {
        match self.size {
            0 => self.workload.call(client, op),
            size => Box::pin(async move { self.workload.call(&mut Padding { client, size }, op).await }),
        }
    }

    fn encode_partial_result(&self, op: &W::Op, result: &Value) -> Option<Value> {
        self.workload.encode_partial_result(op, result)
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<W::Op, W::Ret>> {
        self.workload.generator(shape)
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<W::Op, W::Ret>> {
        self.workload.final_generator(shape)
    }

    fn waits(&self) -> bool {
        self.workload.waits()
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        self.workload.writes()
    }

    fn optional_requests(&self) -> &'static [OptionalRequest] {
        self.workload.optional_requests()
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let mut checkers = self.workload.checkers();
        checkers.extend((self.size > 0).then(|| Box::new(StoredValues) as _));
        checkers
    }
}
