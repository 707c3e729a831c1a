//! Stable sorts of which only the part that moves the items is compiled for each type.

/// Sorts by a key; items of the same key keep their order.
pub fn sort_by_number<T>(items: &mut [T], key: impl Fn(&T) -> u64) {
    if items.is_sorted_by_key(&key) {
        return;
    }
    let new_indices = new_indices(items.iter().map(key).collect());
    rearrange(items, new_indices);
}

/// A stable sort for lists that are short or rarely sorted. Each comparison is an indirect call.
pub trait OrderByKey<T> {
    /// As `sort_by_key`.
    fn order_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K);
}

impl<T> OrderByKey<T> for [T] {
    fn order_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        let new_indices = new_indices_by(self.len(), &|a, b| key(&self[a]).cmp(&key(&self[b])));
        rearrange(self, new_indices);
    }
}

fn new_indices_by(count: usize, compare: &dyn Fn(usize, usize) -> std::cmp::Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..count).collect();
    order.sort_by(|a, b| compare(*a, *b));
    let mut new_indices = vec![0; count];
    order.into_iter().zip(0..).for_each(|(from, to)| new_indices[from] = to);
    new_indices
}

fn rearrange<T>(items: &mut [T], mut new_indices: Vec<usize>) {
    for at in 0..items.len() {
        while new_indices[at] != at {
            let to = new_indices[at];
            items.swap(at, to);
            new_indices.swap(at, to);
        }
    }
}

/// The new index of each item, given the keys.
fn new_indices(keys: Vec<u64>) -> Vec<usize> {
    let mut order: Vec<(u64, usize)> = keys.into_iter().zip(0..).collect();
    order.sort_unstable();
    let mut new_indices = vec![0; order.len()];
    order.into_iter().zip(0..).for_each(|((_, from), to)| new_indices[from] = to);
    new_indices
}
