//! One call as a stream of HTTP/2: executes its method, and sends its replies.

use super::wire::{self, CallArgument, CallBody, CallEncoding};
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, stream};
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use hyper::body::{Body as _, Frame};
use prost::Message;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

/// Ends when all replies are queued, or with an error if the client has cancelled the call.
pub type RunningCall<'a> = BoxFuture<'a, Result<(), h2::Error>>;

/// A call that has passed the access rules and the limits.
pub struct AdmittedCall {
    pub body: Body,
    /// How long the body may take to arrive.
    pub body_time: Duration,
    pub deadline: Option<Instant>,
    pub encoding: CallEncoding,
    pub permit: OwnedSemaphorePermit,
    pub responder: SendResponse<Bytes>,
}

impl AdmittedCall {
    /// Runs a method with one reply.
    pub fn unary<'a, M: CallArgument, R: Message, E: Into<Status>, F>(
        mut self,
        method: impl FnOnce(M) -> F + Send + 'a,
    ) -> RunningCall<'a>
    where
        F: Future<Output = Result<R, E>> + Send,
    {
        Box::pin(async move {
            let message = match self.execute(method).await {
                Ok(reply) => wire::held(self.permit, wire::framed(&reply, self.encoding)),
                Err(status) => return send(self.responder, status.into_http()).await,
            };
            let head = wire::response((), self.encoding);
            let mut stream = self.responder.send_response(head, false)?;
            stream.send_data(message, false)?;
            stream.send_trailers(wire::success())
        })
    }

    /// Runs a method whose response is a stream of replies.
    pub fn streaming<'a, M: CallArgument, F>(
        mut self,
        method: impl FnOnce(M) -> F + Send + 'a,
    ) -> RunningCall<'a>
    where
        F: Future<Output = Result<Response, Status>> + Send,
    {
        Box::pin(async move {
            let response = self.execute(method).await.map(|it| wire::holding(self.permit, it));
            send(self.responder, response.unwrap_or_else(Status::into_http)).await
        })
    }

    /// Likewise, for a stream that has a permit of its own. Once it is open, it counts as no call.
    pub fn watch<'a, M: CallArgument, F>(
        mut self,
        method: impl FnOnce(M) -> F + Send + 'a,
    ) -> RunningCall<'a>
    where
        F: Future<Output = Result<Response, Status>> + Send,
    {
        Box::pin(async move {
            let response = self.execute(method).await;
            drop(self.permit);
            send(self.responder, response.unwrap_or_else(Status::into_http)).await
        })
    }

    /// Reads the argument and runs the method, until the deadline or until the client cancels.
    async fn execute<M: CallArgument, R, E: Into<Status>, F: Future<Output = Result<R, E>>>(
        &mut self,
        method: impl FnOnce(M) -> F,
    ) -> Result<R, Status> {
        let (body, time) = (std::mem::take(&mut self.body), self.body_time);
        let encoding = self.encoding;
        let mut work = pin!(async move {
            let argument = CallBody::read(body, time, encoding).await?.decode()?;
            method(argument).await.map_err(Into::into)
        });
        let mut timer = pin!(self.deadline.map(sleep_until));
        poll_fn(|task| {
            // A node that was frozen must not begin a write that has long succeeded elsewhere.
            if self.responder.poll_reset(task).is_ready() {
                return Poll::Ready(Err(Status::cancelled("")));
            }
            if let Poll::Ready(result) = work.as_mut().poll(task) {
                return Poll::Ready(result);
            }
            ready!(timer.as_mut().as_pin_mut().map_or(Poll::Pending, |it| it.poll(task)));
            Poll::Ready(Err(Status::deadline_exceeded("outcome unknown: the deadline has passed")))
        })
        .await
    }
}

/// The data of a request. The client may send as many further bytes as the node has read.
pub fn body_of(mut input: RecvStream) -> Body {
    Body::from_stream(stream::poll_fn(move |task| {
        let chunk = ready!(input.poll_data(task));
        let release = |it: Bytes| input.flow_control().release_capacity(it.len()).map(|()| it);
        Poll::Ready(chunk.map(|chunk| chunk.and_then(release)))
    }))
}

/// Sends a response, as fast as the client takes it.
pub fn send(mut responder: SendResponse<Bytes>, response: Response) -> RunningCall<'static> {
    async move {
        let (head, mut body) = response.into_parts();
        let is_empty = body.is_end_stream();
        let mut stream = responder.send_response(Response::from_parts(head, ()), is_empty)?;
        if is_empty {
            return Ok(());
        }
        while let Some(frame) = poll_fn(|task| poll_frame(&mut body, &mut stream, task)).await? {
            match frame.into_data() {
                Ok(data) => send_when_ready(&mut stream, data).await?,
                Err(last) => return stream.send_trailers(last.into_trailers().unwrap_or_default()),
            }
        }
        stream.send_data(Bytes::new(), true)
    }
    .boxed()
}

/// The next frame of a body, unless the client cancels first.
fn poll_frame(
    body: &mut Body,
    stream: &mut SendStream<Bytes>,
    task: &mut Context<'_>,
) -> Poll<Result<Option<Frame<Bytes>>, h2::Error>> {
    if let Poll::Ready(reason) = stream.poll_reset(task)? {
        return Poll::Ready(Err(reason.into()));
    }
    let frame = ready!(Pin::new(body).poll_frame(task));
    Poll::Ready(frame.transpose().map_err(|_| Reason::INTERNAL_ERROR.into()))
}

/// Waits until the client has room for all earlier data. The library would queue any amount.
async fn send_when_ready(stream: &mut SendStream<Bytes>, data: Bytes) -> Result<(), h2::Error> {
    stream.reserve_capacity(1);
    while stream.capacity() == 0 {
        poll_fn(|task| stream.poll_capacity(task)).await.ok_or(Reason::CANCEL)??;
    }
    stream.send_data(data, false)
}
