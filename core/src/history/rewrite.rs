//! Makes a history with other operations at the same positions.

use super::{History, HistoryBuilder, Malformed};
use crate::event::{Event, Index, Kind};
use rustc_hash::FxHashMap;

/// Changes the invocation of an operation, and its completion if it has one. An error says why its result is unfit.
pub type Edit<'e> = dyn FnMut(&mut Event, Option<&mut Event>) -> Result<(), String> + 'e;

impl History {
    /// The same history after `edit` has changed each operation, in the order of their invocations.
    pub fn rewritten(&self, edit: &mut Edit<'_>) -> Result<History, Malformed> {
        self.rewritten_into(HistoryBuilder::packing(), edit)
    }

    pub(crate) fn rewritten_into(
        &self,
        mut builder: HistoryBuilder,
        edit: &mut Edit<'_>,
    ) -> Result<History, Malformed> {
        let mut completions: FxHashMap<Index, Event> = FxHashMap::default();
        for index in 0..self.len() as Index {
            let mut event = completions.remove(&index).unwrap_or_else(|| self.copy_of(index));
            if event.kind == Kind::Invoke && !event.process.is_nemesis() {
                let partner = self.partner(index);
                let mut completion = partner.map(|done| self.copy_of(done));
                edit(&mut event, completion.as_mut())
                    .map_err(|what| Malformed { index: partner.unwrap_or(index), what })?;
                completions.extend(partner.zip(completion));
            }
            builder.push(event)?;
        }
        let history = builder.seal();
        let has_late_keys = self.has_late_keys || history.has_late_keys;
        Ok(History { is_untimed: self.is_untimed, has_late_keys, ..history })
    }

    /// An event whose value the history does not keep unpacked.
    fn copy_of(&self, index: Index) -> Event {
        Event { value: self.uncached_value(index).into_owned(), ..self.event_without_value(index).to_event() }
    }
}
