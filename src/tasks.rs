//! Starts tasks with boxed futures. Tokio's code for a task is compiled for each type of future; with boxes
//! only for each type of result, which saves a twentieth of this crate's build.

use elenchus_core::LocalFuture;
use std::pin::Pin;
use tokio::task::JoinHandle;

/// The future in a box, for a `JoinSet` or a `LocalSet`.
pub fn boxed<T>(future: impl Future<Output = T> + 'static) -> LocalFuture<'static, T> {
    Box::pin(future)
}

/// As `tokio::task::spawn_local`.
pub fn spawn_local<T: 'static>(future: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    tokio::task::spawn_local(boxed(future))
}

/// As `tokio::spawn`.
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    let future: Pin<Box<dyn Future<Output = T> + Send>> = Box::pin(future);
    tokio::spawn(future)
}

/// As `tokio::task::spawn_blocking`.
pub fn spawn_blocking<T: Send + 'static>(act: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    let act: Box<dyn FnOnce() -> T + Send> = Box::new(act);
    tokio::task::spawn_blocking(act)
}
